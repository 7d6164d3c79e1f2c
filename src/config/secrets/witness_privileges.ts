/** Decides from its configuration and its files whether a witness can do its work without root. */
import { dirname } from "node:path";
import { runsHook } from "../hook_types.ts";
import { WITNESS_ACCOUNT, witnessIds } from "./witness_account.ts";
import type { Config, NodeConfig } from "../types.ts";
import { DEFAULT_KEY_FILE } from "../values/default_paths.ts";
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
  { name, links, witness }: NodeConfig,
  mayPing = accountMayPing(),
): string | null {
  const { cluster, groups, hooks = [], notify, power, status } = config;
  const channels = (notify?.channels ?? []).filter(({ nodes }) => nodes?.includes(name) !== false);
  const ports = [...links, ...status ? [status] : []].flatMap((it) => "port" in it ? it.port : []);
  const reasons = [
    !witness && "is a data node",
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

/** The message for a confined witness that would need root. */
export function needsRoot(node: string, reason: string): string {
  return `${node} runs without privileges, but needs root because it ${reason}. When this ` +
    `configuration is in effect, run "bascule confine" on ${node}. "bascule apply" does that itself`;
}

/** Whether the owner or the mode of a file, or of its directory, keeps the account from reading it. */
export function isDeniedToWitness(path: string): boolean {
  const ids = witnessIds();
  const denies = (place: string, permission: number) => {
    const { uid, gid, mode } = Deno.statSync(place);
    const shift = uid === ids?.uid ? 6 : gid === ids?.gid ? 3 : 0;
    return (mode! >> shift & permission) === 0;
  };
  try {
    return denies(dirname(path), 0o1) || denies(path, 0o4);
  } catch {
    return false;
  }
}

function accountMayPing(): boolean {
  const range = readTextOrEmpty("/proc/sys/net/ipv4/ping_group_range");
  const [first = 1, last = 0] = range.match(/\d+/g)?.map(Number) ?? [];
  const gid = witnessIds()?.gid ?? LIKELY_GID;
  return first <= gid && gid <= last;
}
