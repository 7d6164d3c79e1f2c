/** Tells `check` and a push what the account of a witness means for a configuration file. */
import { basename } from "node:path";
import { statusIfRunning } from "../../api/client.ts";
import { shellLine } from "../../base/quote.ts";
import { WITNESS_ACCOUNT } from "../../config/secrets/witness_account.ts";
import { isDeniedToWitness, needsRoot, whyRoot } from "../../config/secrets/witness_privileges.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import type { StatusDocument } from "../../status/types.ts";
import { inspectUnit, instancePlaces, ORDINARY } from "./units.ts";

/** The warnings for the confined nodes in `status` that cannot carry out a configuration. */
export function rootWarnings(config: Config, status: Pick<StatusDocument, "nodes">): string[] {
  return config.nodes.flatMap((node) => {
    const isConfined = status.nodes.some(({ name, confined }) => name === node.name && confined);
    // Only the witness knows whether it may ping, and reports that when it has the file.
    const reason = isConfined ? whyRoot(config, node, true) : null;
    return reason === null ? [] : [`warning: ${needsRoot(node.name, reason)}`];
  });
}

/** The lines for `check` on any node. `withAdvice` adds those about a witness that runs as root. */
export async function accountNotes(
  config: Config,
  node: NodeConfig,
  withAdvice: boolean,
): Promise<string[]> {
  const local = node.witness ? await localNotes(config, node.name, withAdvice) : undefined;
  if (local !== undefined) return local;
  if (config.nodes.every((it) => !it.witness || whyRoot(config, it, true) === null)) return [];
  const status = await statusIfRunning(config.paths.runtime);
  return status?.cluster === config.cluster.name ? rootWarnings(config, status) : [];
}

/** Returns undefined unless the file is that of a unit on this machine. */
async function localNotes(
  { file }: Config,
  node: string,
  withAdvice: boolean,
): Promise<string[] | undefined> {
  const place = [ORDINARY, ...instancePlaces()].find((it) => file === `${it.folder}/bascule.toml`);
  // An unprivileged user may be unable to ask systemd.
  const found = place && await inspectUnit(place).catch(() => undefined);
  if (!found?.isWitness) return undefined;
  const { unit, folder, isActive, whyRoot } = found;
  if (isActive ? found.runsConfined : found.hasDropIn) {
    const reload = shellLine("systemctl", "reload", basename(unit, ".service"));
    // A start gives the account its files.
    const denied = isActive ? [file, `${folder}/key`].filter(isDeniedToWitness) : [];
    return [
      ...denied.map((path) =>
        `warning: the account ${WITNESS_ACCOUNT} may not read ${path}. Run ` +
        `"${reload}" on ${node}`
      ),
      ...whyRoot === null ? [] : [`warning: ${needsRoot(node, whyRoot)}`],
    ];
  }
  if (!withAdvice) return [];
  return [
    whyRoot === null
      ? `warning: ${unit} runs the witness as root, which it does not need. While the unit ` +
        `is running, run "bascule confine" on ${node}`
      : `note: ${unit} does not confine the witness, because it ${whyRoot}`,
  ];
}
