/**
 * How a command gets at the device of a volume that is not mounted. A group whose mount has failed runs nowhere,
 * and its volume is no device anywhere: it is started again, and held before its mount.
 *
 * @module
 */
import { whenUnused } from "../../agent/disk/device_users.ts";
import { mountOf } from "../../config/groups/mounts.ts";
import type { Config, MountResource } from "../../config/types.ts";
import { holdMount, type MountHold } from "../../resource/mount/mount_hold.ts";
import { pause } from "../../resource/process/process_group.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { isStoppedByOperator } from "../../status/warnings.ts";
import { askAgent, hasSocket } from "../base/ask_agent.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { printError } from "../base/output.ts";
import { findVolume } from "./volume.ts";

/** How often the agent is asked, how long in silence, and how long at all; milliseconds. */
const INTERVAL = 250;
const QUIET = 3_000;
const PATIENCE = 300_000;
/** From afar a group looks the same while it starts, and fails, as while it runs: for so long at most. */
const FAILS_WITHIN = 15_000;
/** A failure here that outlasts so many cleanups is not the mount's. */
const CLEANUPS = 2;

/** Where a volume is now. */
export interface Place {
  readonly node: string;
  readonly group: GroupStatus;
  /** On this node. */
  readonly device: string | undefined;
  /** Nodes whose replicas have the newest data. */
  readonly upToDate: readonly string[];
}

/** Asks the agent where a volume is. */
export async function placeOf(config: Config, name: string): Promise<Place> {
  const status = await askAgent(config.paths.runtime, "GET", "/v1/status") as StatusDocument;
  const of = config.groups.find(({ resources }) =>
    resources.some((each) => each.kind === "volume" && each.volume === name)
  );
  const group = status.groups.find((each) => each.name === of?.name);
  const volume = status.volumes.find((each) => each.name === name);
  if (group === undefined || volume === undefined) {
    throw new CommandError(
      `no group of the running agent has volume ${name}; add "volume:${name}" to one, ` +
        "and say bascule config push",
    );
  }
  return { node: status.node, group, device: volume.device, upToDate: volume.upToDate };
}

/**
 * Lets `work` have the device of a volume, which is not mounted meanwhile; then its group goes on. After a
 * question `work` calls `stillOurs`: the device may be another volume's by then.
 *
 * @throws {CommandError} if it is mounted, or cannot be had on this node
 */
export async function withUnmountedDevice(
  config: Config,
  name: string,
  work: (device: string, stillOurs: () => Promise<void>) => Promise<void>,
): Promise<void> {
  await checkAskable(config, name);
  using hold = holdMount(config.paths.runtime, name);
  if (hold === null) throw new CommandError(`another command works on volume ${name}; wait for it`);
  const { device, group } = await awaitDevice(config, name, hold);
  await whenUnused(device, printError).catch((error) => {
    throw new CommandError(`nothing was done to volume ${name}: ${error.message}`);
  });
  await work(device, async () => {
    const now = await placeOf(config, name);
    if (now.device === device && now.group.epoch === group.epoch) return;
    throw new CommandError(`nothing was done: ${group.name} was stopped meanwhile; say it again`);
  });
  // The other server has failed for what is mended now.
  if (Object.keys(group.failed ?? {}).length > 0) await cleanUp(config, group);
}

async function checkAskable(config: Config, name: string): Promise<void> {
  const { device, replicas } = findVolume(config, name);
  if (device === undefined) {
    throw new CommandError(
      `${config.file}: volume ${name} is no device of the kernel; write "mount:/srv" after ` +
        `"volume:${name}" in its group, or device = "auto" under [volumes.${name}]`,
      EXIT.usage,
    );
  }
  if (Deno.uid() !== 0) throw new CommandError("only root may use a volume's device; say sudo");
  if (!hasSocket(config.paths.runtime)) {
    throw new CommandError(
      "no agent runs here, and the replicas are written through it: start the agents " +
        "(systemctl start bascule), and say this again",
    );
  }
  const { node } = await placeOf(config, name);
  const nodes = replicas.map((replica) => replica.node);
  if (nodes.includes(node)) return;
  throw new CommandError(`${node} has no replica of ${name}; say this on ${nodes.join(" or ")}`);
}

async function awaitDevice(
  config: Config,
  name: string,
  hold: MountHold,
): Promise<{ device: string; group: GroupStatus }> {
  const configured = mountOf(config.groups, name);
  const began = performance.now();
  for (let cleanups = 0, told = "", idle = began;; await pause(INTERVAL)) {
    const { node, group, device, upToDate } = await placeOf(config, name);
    const runs = group.state === "running";
    // The configuration file may already name a mount that has not been pushed.
    const mount = group.resources.some(({ id }) => id === configured?.id) ? configured : undefined;
    if (isStoppedByOperator(group) && group.owner !== null) {
      if (group.owner !== node) throw new CommandError(whyTaken(name, { node, group }, mount));
      if (device !== undefined) return { device, group };
    }
    if (device !== undefined && (mount ? hold.isHeeded() : runs)) return { device, group };
    if (!runs || group.failed?.[group.owner ?? ""] !== undefined) idle = performance.now();
    else if (group.owner === node || performance.now() - idle > FAILS_WITHIN) {
      throw new CommandError(whyTaken(name, { node, group }, mount));
    }
    const failure = group.failed?.[node];
    if (failure !== undefined) {
      if (++cleanups > CLEANUPS) throw new CommandError(whyFailed(group, failure));
      await cleanUp(config, group);
    }
    const reason = upToDate.length > 0 && !upToDate.includes(node)
      ? `its replica here is not up to date yet; on ${upToDate.join(" or ")} this need not wait`
      : group.reason ?? group.state;
    const waited = performance.now() - began;
    if (waited > PATIENCE) throw new CommandError(`volume ${name} does not come here: ${reason}`);
    if (waited > QUIET && reason !== told) {
      printError(`waiting for volume ${name}: ${told = reason}`);
    }
  }
}

/** A script or an OCF agent that mounts the device is not held back as a `mount` is. */
function whyFailed({ name }: GroupStatus, failure: string): string {
  return `${name} fails before: ${failure}; to get at its volumes alone, say "bascule stop ${name}", ` +
    `this again, and "bascule start ${name}"`;
}

/** Why a volume of a running group cannot be had. Only its owner knows whether it is mounted. */
export function whyTaken(
  volume: string,
  { node, group }: Pick<Place, "node" | "group">,
  mount: MountResource | undefined,
): string {
  const { name, owner, resources } = group;
  if (owner !== node) {
    return `volume ${volume} is served by ${owner}, so nothing was done; run this command on ${owner}`;
  }
  if (mount === undefined) {
    return `the running agent on ${node} provides no device for volume ${volume}, so nothing was done; ` +
      `run "bascule config push", and restart the agents as it describes`;
  }
  const { state } = resources.find(({ id }) => id === mount.id) ?? {};
  return state === "running"
    ? `volume ${volume} has a file system, which ${node} has mounted on ${mount.path}; nothing was done`
    : `${mount.id} is ${state} while ${name} runs on ${node}, so nothing was done; ` +
      `run "bascule stop ${name}", this command, and "bascule start ${name}"`;
}

async function cleanUp({ paths }: Config, { name }: GroupStatus): Promise<void> {
  await askAgent(paths.runtime, "POST", "/v1/command", { type: "cleanup", group: name });
}
