/** Tests scripts and checks with the files that the node would receive, without installing them. */
import { attemptOnce } from "../../../agent/network/checker.ts";
import { checksOn } from "../../../config/constraints/check_results.ts";
import type { Config } from "../../../config/types.ts";
import type { Probe } from "../requests.ts";
import { flawOf } from "./script_flaws.ts";

/** The probes that need the new files. */
export type FileProbe = Extract<Probe, { action: "test-scripts" | "run-checks" }>;

/** `staged` has the temporary file for each path that would be replaced. */
export function tryStaged(
  probe: FileProbe,
  config: Config,
  node: string,
  staged: ReadonlyMap<string, string>,
): Promise<(string | null)[]> {
  const future = (path: string) => staged.get(path) ?? path;
  if (probe.action === "test-scripts") {
    // A witness receives the fence scripts, but never runs them.
    const isWitness = config.nodes.some(({ name, witness }) => name === node && witness);
    const nodes = config.nodes.map((each) => isWitness ? { ...each, fence: [] } : each);
    return Promise.all(probe.paths.map((path) => flawOf({ ...config, nodes }, path, future(path))));
  }
  return Promise.all(probe.names.map(async (name) => {
    const check = checksOn(config, node).find((each) => each.name === name)!;
    if ("instance" in check) return null;
    const tried = "command" in check ? { ...check, command: check.command.map(future) } : check;
    const failure = await attemptOnce(tried, node);
    return failure &&
      [...staged].reduce((text, [path, draft]) => text.replaceAll(draft, path), failure);
  }));
}
