/** Determines whether the local mail transfer agent belongs to a group. */
import { mountPointOf, runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { GroupConfig, ResourceConfig } from "../../config/types.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { hasSystemd, showProperty } from "../systemd/systemctl.ts";
import type { MailTransport } from "./transport.ts";

/** The limit for the text of a script, which may also be a binary. */
const MAX_SCRIPT_BYTES = 256 << 10;

/** Returns the group that mounts the queue of the transport on `node`, or starts its daemon. */
export async function groupOfTransport(
  transport: MailTransport,
  groups: readonly GroupConfig[],
  node: string,
  signal: AbortSignal,
): Promise<GroupConfig | undefined> {
  const own = groups.filter(({ candidates }) => candidates.includes(node));
  const mounts = own.flatMap(({ resources }) => resources.flatMap((it) => mountPointOf(it) ?? []));
  for (const group of own) {
    for (const resource of group.resources) {
      const path = mountPointOf(resource);
      if (path !== undefined && isWithin(transport.queue, path)) return group;
      if (!runsPrograms(resource)) continue;
      const definition = await definitionOf(resource, mounts, signal);
      if (definition.some((text) => transport.starter.test(text))) return group;
    }
  }
  return undefined;
}

/** The names and commands with which a resource is started. */
async function definitionOf(
  resource: ResourceConfig,
  mounts: readonly string[],
  signal: AbortSignal,
): Promise<readonly string[]> {
  switch (resource.kind) {
    case "systemd": {
      const commands = hasSystemd() ? await showProperty("ExecStart", [resource.unit], signal) : [];
      return [resource.unit, ...commands];
    }
    case "lsb": {
      // A mount of a group may be frozen.
      const isLocal = !mounts.some((mount) => isWithin(resource.script, mount));
      return [resource.script, isLocal ? await commandsIn(resource.script) : ""];
    }
    case "heartbeat":
      return [resource.script];
    case "ocf":
      return [resource.agent];
    case "process":
      return resource.command;
    case "command":
      return resource.start;
    default:
      return [];
  }
}

/** The header of an init script also names the services that it merely follows. */
async function commandsIn(script: string): Promise<string> {
  const size = (await Deno.stat(script).catch(() => null))?.size ?? Infinity;
  if (size > MAX_SCRIPT_BYTES) return "";
  return (await Deno.readTextFile(script).catch(() => "")).replace(/(^|\s)#.*/g, "");
}
