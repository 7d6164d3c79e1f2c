/** Cleans up what a killed agent left running, before the restarted agent starts any group. */

import { errorMessage } from "../base/errors.ts";
import type { IpResource, ResourceConfig } from "../config/types.ts";
import {
  isRunning,
  leadsGroup,
  type ProcessIdentity,
  readFromProcess,
} from "../os/process/process.ts";
import { withTimeout } from "../os/process/timers.ts";
import type { Health, Member, ResourceContext } from "./kind.ts";
import { killMarked, markedProcesses } from "./process/marked.ts";
import { endGroup } from "./process/process_group.ts";
import { interfacesConfiguredWith, lifetimeOf, sweepAddress } from "./service_address.ts";
import { withinUnstalled } from "./systemd/stalls.ts";
import { deleteRoute } from "../os/net/routes.ts";
import { sweepVirtualMac } from "./virtual_mac.ts";
import { zoneOf } from "../config/groups/link_local.ts";
import { interruptRehearsal, rehearsalGone } from "./process/rehearsed.ts";

const LEFT = "which the previous agent process left";

/** The result of a cleanup, with one sentence per item for the event log. */
export interface Swept {
  readonly removed: readonly string[];
  /** The items that could not be removed, each with the reason. */
  readonly failed: readonly string[];
}

/** Merges the results of several cleanups. */
export function allSwept(sweeps: readonly Swept[]): Swept {
  return {
    removed: sweeps.flatMap(({ removed }) => removed),
    failed: sweeps.flatMap(({ failed }) => failed),
  };
}

/** The part of a group's context that the cleanup needs. */
export type SweepContext = Pick<
  ResourceContext,
  "addressLifetime" | "addresses" | "log" | "group" | "node"
>;

/** Sweeps all resources of a group. Their stops wait for `devices`, on which they could block. */
export function sweepGroup(
  members: readonly Member[],
  instance: string,
  context: SweepContext,
  devices: Promise<void>,
  search: { afterSweep(swept: Swept): Promise<Swept> },
): Promise<Swept[]> {
  return Promise.all([
    sweepLeftovers(members.map(({ config }) => config), instance, context),
    devices.then(() => stopStrays(members, instance)).then((swept) => search.afterSweep(swept)),
  ]);
}

/**
 * Removes the addresses and routes that a previous agent process left, and kills its supervised
 * processes. Those are recognized by `instance`, which is unique to each state directory. The group
 * must not be running. Never rejects.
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
        // The previous configuration may have given the route the other protocol.
        const { isBehindZero: _, ...plain } = resource;
        const routes = [plain, ...plain.metric ? [{ ...plain, isBehindZero: true as const }] : []];
        if (routes.filter(deleteRoute).length > 0) removed.push(`removed ${resource.id}, ${LEFT}`);
      } else if (resource.kind === "process") {
        const pids = await killMarked(resource.id, instance);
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
  for (const name of interfacesConfiguredWith(address, lifetime, zone)) {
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

/**
 * Stops, in reverse order, the resources that are running although the group has not been started,
 * as after an agent crash or a boot. Never rejects.
 */
export async function stopStrays(
  resources: readonly Member[],
  instance: string,
): Promise<Swept> {
  interruptRehearsal("the agent is searching for stray copies");
  await rehearsalGone();
  const first = await stopRunning(resources);
  const removed = [...first.removed];
  const failed = [...first.failed];
  const isClear = (await markedProcesses(null, instance)).length === 0;
  for (const resource of isClear ? [] : resources) {
    const { id } = resource.config;
    try {
      const pids = [];
      for (const leader of await leftOperations(resource, instance)) {
        // Once its leader has exited, the number may belong to another process group.
        if (!isRunning(leader)) continue;
        await endGroup(leader.pid);
        pids.push(leader.pid);
      }
      if (pids.length === 0) continue;
      removed.push(
        `killed a script of ${id} (pid ${pids.join(", ")}), which the previous agent process ` +
          "left running",
      );
      // Stop anything that the script had started before it was killed.
      const again = await stopRunning([resource]);
      removed.push(...again.removed);
      failed.push(...again.failed);
    } catch (error) {
      failed.push(`${id}: ${errorMessage(error)}`);
    }
  }
  return { removed, failed };
}

async function stopRunning(resources: readonly Member[]): Promise<Swept> {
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
      const forced = await stop(false).then(
        () => "",
        (error) => stop(true).then(() => `. The stop had to be forced: ${errorMessage(error)}`),
      );
      const text = state === "running"
        ? `stopped ${id}, which was already running (started manually, at boot or by the ` +
          "previous agent process)"
        : `stopped ${id} because it may have been partly running: ${reason}`;
      removed.push(text + forced);
    } catch (error) {
      failed.push(`${id}: ${errorMessage(error)}`);
    }
  }
  return { removed, failed };
}

/**
 * Returns the start and stop commands that have outlived their agent. Call this after
 * stopping the service, because a daemon that is run without a script looks like its start command.
 */
async function leftOperations(
  { config, kind }: Member,
  instance: string,
): Promise<ProcessIdentity[]> {
  const commands = kind.commands?.() ?? [];
  if (commands.length === 0) return [];
  const marked = await markedProcesses(config.id, instance);
  const found: ProcessIdentity[] = [];
  for (const leader of marked.filter(({ pid }) => leadsGroup(pid))) {
    const line = (await readFromProcess(leader.pid, "cmdline")).split("\0").slice(0, -1);
    if (commands.some((command) => runs(line, command))) found.push(leader);
  }
  return found;
}

/**
 * Whether a process's command line matches a command, allowing for a script's interpreter in front
 * of it.
 */
function runs(line: readonly string[], [program = "", ...args]: readonly string[]): boolean {
  const [first = "", ...rest] = line.slice(-1 - args.length);
  return (first === program || first.endsWith(`/${program}`)) &&
    rest.length === args.length && rest.every((word, index) => word === args[index]);
}
