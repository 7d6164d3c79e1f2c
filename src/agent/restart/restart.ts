/**
 * Restarts the agent in place. The new executable is tested with a dry run, the voters agree to
 * delay any failover (the hold), and the volumes are flushed and closed. The process then executes
 * the new program, which adopts the running resources. Nothing changes until the hold is granted.
 * Any later failure is treated as a crash during the hold.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { isRetrying, knownCluster, type ReadonlyState } from "../../cluster/queries.ts";
import { hurryWorkers, runsInRealTime } from "../../os/process/scheduling.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { pause, sleep } from "../../os/process/timers.ts";
import { protocolMismatch } from "../../protocol/versions.ts";
import { adoptionWindow } from "../../resource/guard/group_guard.ts";
import { APPLY_ADVICE } from "../../config/changes/change_text.ts";
import { survivesRestart } from "../../config/changes/restart_kind.ts";
import { type Outage, outageText } from "../../status/health/command_forecast.ts";
import type { FileState } from "../config_file.ts";
import type { Groups } from "../groups/groups.ts";
import type { Volumes } from "../volumes/volumes.ts";
import type { DryRun, Program } from "./program.ts";

/**
 * The time limits of the dry run, in milliseconds. On a node with running groups, the limit is less
 * than half of a hold or lease, because starting the Workers takes as long again.
 */
const START = { held: 1200, ofLease: 0.4, most: 25_000 } as const;
/**
 * Milliseconds allowed for flushing and closing the volumes. Kernel devices wait ten seconds for
 * the whole restart.
 */
const PARK = 1500;
/**
 * Milliseconds for which NBD clients must stay before they prevent a restart. The agent itself is a
 * client for a moment whenever it saves the firmware state of a guest.
 */
const CLIENTS = { patience: 3000, poll: 20 } as const;

/** The parts of the agent that a restart uses. */
export interface RestartParts {
  readonly state: ReadonlyState;
  readonly groups: Groups;
  readonly volumes: Volumes;
  readonly program: Program;
  readonly hooks: { interrupt(): Promise<void> };
  readonly network: { close(): void };
  /** Rereads the configuration file. */
  readonly file: () => FileState;
  /** Requests a hold from the voters. Resolves to null when it is granted, or to an error. */
  readonly hold: () => Promise<string | null>;
  /** Forecasts the outages that a shutdown of this agent would cause. */
  readonly outagesOfShutdown: () => readonly Outage[];
  /** Called when the process is ready to execute the new program. */
  readonly parked: () => void;
}

/**
 * Resolves to null when the restart has begun, or to the reason why it was refused. `disconnect`
 * permits disconnecting NBD clients.
 */
export async function restartInPlace(
  parts: RestartParts,
  disconnect: boolean,
): Promise<string | null> {
  const tested = configFileObstacle(parts) ?? await testProgram(parts);
  if (typeof tested === "string") return `the agent was not restarted: ${tested}`;
  const clients = disconnect ? null : await lastingClients(parts);
  // The file is read again, because the tests above can take seconds.
  const wrong = configFileObstacle(parts) ?? storeObstacle(parts) ??
    protocolMismatch(knownCluster(parts.state), tested.protocols);
  if (wrong !== null) return `the agent was not restarted: ${wrong}`;
  if (parts.volumes.snapshots.isBusy) {
    return "the agent was not restarted, because a snapshot is being taken. Try again";
  }
  const refusal = clients ?? groupObstacle(parts) ?? await parts.hold();
  if (refusal !== null) {
    return `the agent was not restarted: ${refusal}. ${alternative(parts.outagesOfShutdown())}`;
  }
  parts.program.isHurried = tested.isHurried;
  void parts.groups.close();
  // Let the reply to the command be sent first.
  setTimeout(() => park(parts).then(parts.parked), 20);
  return null;
}

/** A full restart can be harmful too, for example because it removes the very vote that is needed. */
function alternative(outages: readonly Outage[]): string {
  return outages.length > 0
    ? `With a full restart, ${outageText(outages)}. Remove the cause and repeat the command. To ` +
      'accept the outage, run "systemctl restart bascule"'
    : 'To restart with a switchover instead, run "bascule move" first, or run ' +
      '"systemctl restart bascule"';
}

function configFileObstacle({ file, state }: RestartParts): string | null {
  const { found, problem } = file();
  if (found === null || found.hash === knownCluster(state)?.config) return problem;
  return `the configuration in ${found.file} has not been pushed. ${APPLY_ADVICE}`;
}

/** Resolves to the dry run, or to the reason for its failure. */
async function testProgram(
  { program, state, groups, file }: RestartParts,
): Promise<DryRun | string> {
  // The lease follows a pushed deadtime at once, but the guards only after this restart.
  const window = Math.min(state.timing.lease, adoptionWindow(state.config.cluster.deadtime));
  const time = Math.round(Math.max(START.held, START.ofLease * window));
  const limit = Math.min(groups.running.length === 0 ? Infinity : time, START.most);
  // The restart may be the one that applies `realtime = false`.
  const hurries = runsInRealTime() && (file().found ?? state.config).cluster.realtime;
  try {
    // Try twice, because the first run may be slow while a new executable is read from disk.
    return await program.dryRun(limit, hurries).catch(() => program.dryRun(limit, hurries));
  } catch (error) {
    return errorMessage(error);
  }
}

/**
 * Refuses the restart while NBD clients are connected. A client that does not reconnect would get
 * I/O errors, whereas a switchover stops it cleanly.
 */
async function lastingClients({ state, volumes }: RestartParts): Promise<string | null> {
  const hasClients = ({ name }: { name: string }) =>
    (volumes.stats(name)?.clients ?? 0) > (volumes.device(name)?.path ? 1 : 0);
  const until = runningMs() + CLIENTS.patience;
  while (state.config.volumes.some(hasClients) && runningMs() < until) await pause(CLIENTS.poll);
  const used = state.config.volumes.find(hasClients);
  if (used === undefined) return null;
  return `the NBD clients of ${used.name} would lose their connections. If they reconnect ` +
    'automatically, run "bascule restart --disconnect"';
}

/** The kernel would not execute the new program before the store has responded. */
function storeObstacle({ state, volumes }: RestartParts): string | null {
  const hung = state.config.volumes.find(({ name }) => volumes.report(name)?.store?.hung);
  return hung === undefined
    ? null
    : `the snapshot store of volume ${hung.name} is not responding. Repair its disk first`;
}

function groupObstacle({ groups, file, state }: RestartParts): string | null {
  const next = file().found ?? state.config;
  for (const group of groups.running) {
    const { guard, config: { name } } = group;
    if (guard === undefined) {
      return `${name} has no guard because the agent was started without the launcher`;
    }
    // The retries of a failed group may never end, so the next agent process adopts it as it is.
    const own = state.groups.get(name);
    if (!guard.isAdoptable || !group.runner.isSteady && !(own && isRetrying(own))) {
      return `not all resources of ${name} are running`;
    }
    if (!survivesRestart(group.config, state.self.node, state.config, next)) {
      return `the pushed configuration removes ${name} from ${state.self.node} or changes its ` +
        "volumes";
    }
  }
  return null;
}

async function park({ volumes, hooks, network }: RestartParts): Promise<void> {
  const late = sleep(PARK);
  hurryWorkers();
  // The new program would not know the commands of checks and hooks, nor enforce their timeouts.
  network.close();
  await Promise.race([Promise.allSettled([volumes.park(), hooks.interrupt()]), late]);
}
