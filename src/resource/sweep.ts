/** Cleans up what a killed agent left running, before the restarted agent starts any group. */

import { errorMessage } from "../base/errors.ts";
import type { IpResource, ResourceConfig } from "../config/types.ts";
import { leadsGroup, readFromProcess } from "../os/process/process.ts";
import { withTimeout } from "../os/process/timers.ts";
import type { Health, ResourceContext, ResourceKind } from "./kind.ts";
import { endMarked, markedProcesses } from "./process/marked.ts";
import { endGroup } from "./process/process_group.ts";
import { lifetimeOf, strangePlaces, sweepAddress } from "./service_address.ts";
import { withinUnstalled } from "./systemd/stalls.ts";
import { deleteRoute } from "../os/net/routes.ts";
import { sweepVirtualMac } from "./virtual_mac.ts";
import { zoneOf } from "../config/groups/link_local.ts";

const LEFT = "which the previous agent process left";

/** What was found and taken away, one sentence each, for the journal. */
export interface Swept {
  readonly removed: readonly string[];
  /** What could not be taken away, with the reason. */
  readonly failed: readonly string[];
}

/** What several sweeps came to. */
export function allSwept(sweeps: readonly Swept[]): Swept {
  return {
    removed: sweeps.flatMap(({ removed }) => removed),
    failed: sweeps.flatMap(({ failed }) => failed),
  };
}

/** What is to be known of a group whose leftovers are swept. */
export type SweepContext = Pick<
  ResourceContext,
  "addressLifetime" | "addresses" | "log" | "group" | "node"
>;

/**
 * Removes the addresses of an earlier agent from this machine, and KILLs its supervised processes: those of the
 * same `instance` (its state directory; two agents never share one). To be called while no group runs. Never
 * rejects.
 */
export async function sweepLeftovers(
  resources: readonly ResourceConfig[],
  instance: string,
  context: SweepContext,
): Promise<Swept> {
  const removed: string[] = [];
  const failed: string[] = [];
  for (const resource of resources) {
    try {
      if (resource.kind === "ip") {
        removed.push(...sweepIp(resource, context));
        const links = resource.mac ? await sweepVirtualMac(context.group, resource.mac) : [];
        removed.push(...links.map((name) => `removed interface ${name}, ${LEFT}`));
      } else if (resource.kind === "route") {
        if (deleteRoute(resource)) removed.push(`removed ${resource.id}, ${LEFT}`);
      } else if (resource.kind === "process") {
        const pids = await endMarked(resource.id, instance);
        if (pids.length === 0) continue;
        removed.push(
          `killed ${resource.id} (pid ${pids.join(", ")}), which the previous agent process ` +
            "left running",
        );
      }
    } catch (error) {
      failed.push(`${resource.id}: ${errorMessage(error)}`);
    }
  }
  return { removed, failed };
}

function sweepIp(resource: IpResource, context: SweepContext): string[] {
  const { id, address } = resource;
  const zone = zoneOf(resource, context.node);
  const lifetime = lifetimeOf(context.addressLifetime);
  const removed = sweepAddress(address, lifetime, context.addresses, zone);
  for (const name of strangePlaces(address, lifetime, zone)) {
    context.log(
      "warning",
      `${id}: the operating system's network configuration has put ${address} on ${name}, ` +
        "and bascule does not remove it. Remove it from that configuration, or the address " +
        "will be duplicated whenever the group runs on another node",
    );
  }
  return removed.map((name) =>
    `removed ${id} from ${name}, where it was left by the previous agent process or added at ` +
    "boot"
  );
}

/** A resource with what it is made of. */
interface Resource {
  readonly config: ResourceConfig;
  readonly kind: ResourceKind;
}

/**
 * Stops, in reverse, what is up though nobody started the group: its agent was killed, or the boot started
 * it. Never rejects.
 */
export async function stopStrays(
  resources: readonly Resource[],
  instance: string,
): Promise<Swept> {
  const first = await stopRunning(resources);
  const removed = [...first.removed];
  const failed = [...first.failed];
  const isClear = (await markedProcesses(null, instance)).length === 0;
  for (const resource of isClear ? [] : resources) {
    const { id } = resource.config;
    try {
      const pids = await leftOperations(resource, instance);
      if (pids.length === 0) continue;
      for (const pid of pids) await endGroup(pid);
      removed.push(
        `killed a script of ${id} (pid ${pids.join(", ")}), which the previous agent process ` +
          "left running",
      );
      // What it had got done by then.
      const again = await stopRunning([resource]);
      removed.push(...again.removed);
      failed.push(...again.failed);
    } catch (error) {
      failed.push(`${id}: ${errorMessage(error)}`);
    }
  }
  return { removed, failed };
}

async function stopRunning(resources: readonly Resource[]): Promise<Swept> {
  const removed: string[] = [];
  const failed: string[] = [];
  for (const { config: { id, monitorTimeout, stopTimeout }, kind } of resources.toReversed()) {
    if (kind.leftover === undefined) continue;
    const limited = kind.usesSystemd ? withinUnstalled : withTimeout;
    const { state, reason = "" } = await limited(monitorTimeout, (signal) => kind.leftover!(signal))
      .catch((error): Health => ({ state: "failed", reason: error.message }));
    if (state === "stopped") continue;
    const stop = (forced: boolean) => limited(stopTimeout, (signal) => kind.stop(signal, forced));
    try {
      await stop(false).catch(() => stop(true));
      removed.push(
        state === "running"
          ? `stopped ${id}, which was already running (started manually, at boot or by the ` +
            "previous agent process)"
          : `stopped ${id} because it may have been partly running: ${reason}`,
      );
    } catch (error) {
      failed.push(`${id}: ${errorMessage(error)}`);
    }
  }
  return { removed, failed };
}

/**
 * Pids of starts and stops that go on though their agent was killed. To be asked for when the service is
 * stopped: one that is started without a script looks just like its start.
 */
async function leftOperations({ config, kind }: Resource, instance: string): Promise<number[]> {
  const commands = kind.commands?.() ?? [];
  if (commands.length === 0) return [];
  const marked = await markedProcesses(config.id, instance);
  const found: number[] = [];
  for (const { pid } of marked.filter(({ pid }) => leadsGroup(pid))) {
    const line = (await readFromProcess(pid, "cmdline")).split("\0").slice(0, -1);
    if (commands.some((command) => runs(line, command))) found.push(pid);
  }
  return found;
}

/** Whether a command line results from this command; the interpreter of a script comes before it. */
function runs(line: readonly string[], [program = "", ...args]: readonly string[]): boolean {
  const [first = "", ...rest] = line.slice(-1 - args.length);
  return (first === program || first.endsWith(`/${program}`)) &&
    rest.length === args.length && rest.every((word, index) => word === args[index]);
}
