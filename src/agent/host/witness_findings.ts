/** What a witness under its own account cannot do. It is reported before the work is needed. */
import { confinedUnit } from "../../config/secrets/witness_account.ts";
import { isDeniedToWitness, whyRoot } from "../../config/secrets/witness_privileges.ts";
import { nodeNamed } from "../../config/selection.ts";
import type { Config } from "../../config/types.ts";
import type { Finding } from "../../protocol/config_hints.ts";
import type { FileState } from "../config_file.ts";

/** The findings of a confined witness. `keyFault` is the reason why its key file was refused. */
export function witnessFindings(
  running: Config,
  node: string,
  { found, problem }: Pick<FileState, "found" | "problem">,
  keyFault: string | undefined,
): Finding[] {
  const refused = Object.entries({
    ...problem !== null && { configuration: running.file },
    ...keyFault !== undefined && { key: running.cluster.keyFile },
  });
  const denied = refused.filter(([, path]) => isDeniedToWitness(path)).map(([name]) => {
    const detail = `the witness may not read its ${name} file`;
    return { code: "witness-lacks-access", name, detail, values: [confinedUnit()] };
  });
  const lacks = Object.entries({ running, edit: found }).flatMap(([name, config]) => {
    const own = config && nodeNamed(config.nodes, node);
    const reason = own && whyRoot(config, own);
    return reason ? [{ code: "witness-needs-root", name, detail: `${node} ${reason}` }] : [];
  });
  return [...denied, ...lacks.slice(0, 1)];
}
