/** Decides from its configuration whether a witness can do its work without root. */
import { runsHook } from "../../config/hook_types.ts";
import { isConfined, WITNESS_ACCOUNT, witnessIds } from "../../config/secrets/witness_account.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { DEFAULT_KEY_FILE } from "../../config/values/default_paths.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";

const FIRST_UNPRIVILEGED_PORT = 1024;
/** systemd gives this id to the first system group that it creates. */
const LIKELY_GID = 999;

/**
 * The first reason why a witness needs root, as a clause, or null. Nobody can tell what a program of
 * the administrator needs, so every program counts.
 */
export function whyRoot(
  config: Config,
  { name, links }: NodeConfig,
  mayPing = accountMayPing(),
): string | null {
  const { cluster, groups, hooks = [], notify, power, status } = config;
  const channels = (notify?.channels ?? []).filter(({ nodes }) => nodes?.includes(name) !== false);
  const ports = [...links, ...status ? [status] : []].flatMap((it) => "port" in it ? it.port : []);
  const reasons = [
    ...hooks.filter((hook) => runsHook(hook, name, groups)).map((it) => `runs the hook ${it.name}`),
    cluster.alert !== undefined && "runs the command in cluster.alert",
    ...channels.map((it) =>
      it.kind === "mail"
        ? `runs sendmail for the channel ${it.name}`
        : (it.urlFile ?? it.tokenFile ?? it.caFile) !== undefined &&
          `reads a file for the channel ${it.name}`
    ),
    power?.ups[name] !== undefined && "has a UPS",
    links.some((link) => "device" in link) && "has a serial link",
    ...ports.map((port) => port < FIRST_UNPRIVILEGED_PORT && `listens on port ${port}`),
    cluster.keyFile !== DEFAULT_KEY_FILE && `has its key in ${cluster.keyFile}`,
    !mayPing && groups.some(({ ping }) => ping.length > 0) &&
    `has ping targets, and net.ipv4.ping_group_range excludes the group ${WITNESS_ACCOUNT}`,
  ];
  return reasons.find((each) => each !== false) ?? null;
}

/** Lets an agent without privileges report a configuration that it cannot carry out. */
export function missingPrivileges(config: Config, node: NodeConfig): string[] {
  const reason = isConfined() ? whyRoot(config, node) : null;
  return reason === null ? [] : [needsRoot(node.name, reason)];
}

/** The message for a confined witness that needs root. */
export function needsRoot(node: string, reason: string): string {
  return `${node} runs without privileges, but needs root because it ${reason}. ` +
    `Run "bascule confine" on ${node}`;
}

function accountMayPing(): boolean {
  const range = readTextOrEmpty("/proc/sys/net/ipv4/ping_group_range");
  const [first = 1, last = 0] = range.match(/\d+/g)?.map(Number) ?? [];
  const gid = witnessIds()?.gid ?? LIKELY_GID;
  return first <= gid && gid <= last;
}
