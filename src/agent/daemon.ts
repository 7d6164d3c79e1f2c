/**
 * The agent as a process: sets up the log and the event log, handles signals and notifies systemd.
 *
 * @module
 */
import { errorMessage } from "../base/errors.ts";
import { Acknowledgements } from "./health/acknowledgements.ts";
import { EvidenceKeeper } from "./health/evidence_keeper.ts";
import { HostWatch } from "./host/host_watch.ts";
import { PrivateFiles } from "./host/private_files.ts";
import { pause } from "../os/process/timers.ts";
import type { LogEvent } from "../protocol/messages.ts";
import { copiedVoter } from "../cluster/queries.ts";
import type { ClusterKeys } from "../config/secrets/key_file.ts";
import type { NodeConfig } from "../config/types.ts";
import { bootId, boottimeMs } from "../os/clock.ts";
import { type ServiceManager, takeServiceManager } from "../os/process/notify.ts";
import { stayResident } from "./residence.ts";
import {
  endLoading,
  hurryWorkers,
  reserveDescriptors,
  runInRealTime,
} from "../os/process/scheduling.ts";
import { Journal } from "../status/journal.ts";
import { BOOT_ALONE_RISK, SURVIVOR_RISK } from "../config/sections/cluster.ts";
import { ScriptArguments } from "../status/script_arguments.ts";
import { endLogging, logText, setUpLogging, writeEventToLog } from "../status/logging.ts";
import { ResourceLogs } from "../status/resource_logs.ts";
import { finishShutdown } from "./own_service.ts";
import { Agent } from "./agent.ts";
import { blockedExitNote, releaseUnit } from "./blocked_stop.ts";
import { hasBlockedThread } from "../os/process/blocked_exit.ts";
import { inDirectory } from "./agent_error.ts";
import { logFile } from "./file_change.ts";
import { type End, Notifications } from "./notify/notifications.ts";
import { ConsoleReport, writeConsole } from "./power/console_report.ts";
import { afterBattery, awaitPowerAtBoot } from "./power/outage.ts";
import { claimState, requireOwnState } from "./state/state_owner.ts";
import { VoterStore } from "./state/voter_store.ts";
import { reapInherited } from "../os/process/process_end.ts";
import { Program } from "./restart/program.ts";
import { unblockSignals } from "../os/process/exec.ts";
import { watchPauses } from "../os/process/running_time.ts";
import { CrashRecord } from "./state/crash_record.ts";
import { trimHeaps } from "../os/process/heap.ts";
import { reportHangs } from "../os/process/hang_alarm.ts";
import type { StartConfig } from "../revisions/running_config.ts";
import { ConfigRecorder } from "./state/config_recorder.ts";

/**
 * Milliseconds for which a restart in place waits for the event log and the alerts to be flushed.
 */
const RESTART_FLUSH_TIMEOUT_MS = 300;
/** A hang is reported before systemd's watchdog kills the agent, which it does after 20 to 30 s. */
const HANG_SECONDS = 15;

/** The parameters of {@linkcode runAgent}. */
export interface DaemonOptions extends StartConfig {
  readonly node: NodeConfig;
  /** Whether the host name has selected the node. */
  readonly byHostName: boolean;
  readonly keys: ClusterKeys;
  readonly logLevel: LogEvent["level"];
}

/**
 * Runs the agent until it receives SIGTERM or SIGINT, and hands its groups over before returning.
 * On SIGHUP, the agent rereads the configuration file, and warns if it is not in effect.
 *
 * @throws {AgentError} if the agent cannot start or continue until an administrator fixes a problem
 */
export async function runAgent(options: DaemonOptions): Promise<void> {
  const { config, node, keys } = options;
  using _watches = watchProcess(node.name);
  const program = new Program();
  reserveDescriptors();
  reapInherited();
  const manager = takeServiceManager();
  setUpLogging({ level: options.logLevel, node: node.name });
  const { close, ...state } = openState(options, program);
  const { note } = state;
  const scheduling = setUpScheduling(config.cluster.realtime, node.name, note);
  stayResident(config, node.name, note);
  let agent: Agent | null = null;
  const stopping = new AbortController();
  const stop = () => {
    stopping.abort();
    // The stop may end with SIGKILL, and must still count as intended.
    void state.configs.release();
    notifySystemd(manager, "STOPPING=1");
    agent?.stop();
  };
  const reread = () => agent && logFile({ config, node, note }, agent.readFile(), "warning");
  const service = keepAlive(manager, () => agent?.isMakingProgress ?? true);
  const report = consoleReport(manager);
  const waiting = (text: string) => {
    service.ready();
    report.waiting(text);
  };
  const { signal } = stopping;
  const outage = { node: node.name, runtime: config.paths.runtime, signal, note, waiting };
  let end: End = "failed";
  let isBlocked = false;
  try {
    using _signals = handleSignals(stop, reread);
    if (!await awaitPowerAtBoot(config.power, outage)) return await state.configs.release();
    hurryWorkers();
    agent = Agent.start({ config, node, keys, ...state, scheduling, program });
    for (const part of [state.alerts, state.host, state.acknowledgements, state.files]) {
      agent.health.subscribe((_health, document) => part.observe(document));
    }
    agent.health.subscribe((health) => report.observe(health));
    warnOfRisks(options, note);
    service.ready();
    if (program.stopRequested || signal.aborted) stop();
    const outcome = await agent.ended;
    state.crashes.end();
    await state.configs.release(outcome !== "parked");
    if (outcome === "parked") {
      // Heartbeats continue during this wait and renew the hold. The wait is short because clients
      // are blocked.
      await Promise.race([close("left"), pause(RESTART_FLUSH_TIMEOUT_MS)]);
      agent.leave();
      service.ready();
      return program.exec(signal.aborted);
    }
    end = agent.leavesWatchdogArmed ? "left" : "in order";
    agent = null;
    isBlocked = await hasBlockedThread();
    if (isBlocked) note(blockedExitNote(node.name));
    if (typeof outcome === "object") {
      // The notifier would otherwise keep reporting the last state that the agent saw.
      void state.alerts.close(end);
      if (!await afterBattery(outcome, outage)) return;
    } else if (outcome === "stopped" || !await finishShutdown(outcome, node.name)) return;
    // With a blocked thread, execve(2) would not return, so systemd has to start the next agent.
    if (isBlocked) return;
    await close(end);
    program.exec(signal.aborted);
  } finally {
    service.close();
    await close(end);
    if (isBlocked) await releaseUnit(manager);
  }
}

function watchProcess(node: string): Disposable {
  const watches = new DisposableStack();
  watches.use(watchPauses());
  watches.use(trimHeaps());
  watches.use(reportHangs(HANG_SECONDS, hangText(node)));
  return watches;
}

function handleSignals(stop: () => void, reread: () => void): Disposable {
  const handlers = [["SIGTERM", stop], ["SIGINT", stop], ["SIGHUP", reread]] as const;
  for (const [signal, handler] of handlers) Deno.addSignalListener(signal, handler);
  unblockSignals();
  return {
    [Symbol.dispose]() {
      for (const [signal, handler] of handlers) Deno.removeSignalListener(signal, handler);
    },
  };
}

function hangText(node: string): string {
  return `The agent on ${node} has been blocked or paused for ${HANG_SECONDS} s, and has sent no ` +
    "heartbeats in that time. If it logs nothing more, check the kernel log for a hung disk, run " +
    `"kill -KILL ${Deno.pid}" on ${node}, and start the agent again`;
}

function warnOfRisks({ config, node }: DaemonOptions, note: (note: LogEvent) => void): void {
  const warning = { level: "warning", node: node.name, known: {} } as const;
  const { quorum, bootAlone } = config.cluster;
  if (quorum === "survivor") note({ ...warning, rule: "survivor-mode", text: SURVIVOR_RISK });
  if (bootAlone) note({ ...warning, rule: "boot-alone", text: BOOT_ALONE_RISK });
}

/**
 * Tells systemd that the process is ready, and from then on that it is alive. Each call of `ready`
 * feeds systemd's watchdog, whose count continues through a restart in place.
 */
function keepAlive(manager: ServiceManager, isAlive: () => boolean) {
  const { watchdogInterval: interval } = manager;
  let timer: ReturnType<typeof setInterval> | undefined;
  let [isReady, isHeard] = [false, true];
  const feed = () => {
    if (interval !== undefined && isAlive()) {
      isHeard = notifySystemd(manager, "WATCHDOG=1", isHeard);
    }
  };
  const ready = () => {
    if (!isReady) notifySystemd(manager, "READY=1");
    isReady = true;
    if (interval !== undefined) timer ??= setInterval(feed, interval / 3);
    feed();
  };
  return { ready, close: () => clearInterval(timer) };
}

/** An agent that was started from a shell has its terminal, and leaves the console alone. */
function consoleReport(manager: ServiceManager): ConsoleReport {
  return new ConsoleReport({
    status: (line) => void notifySystemd(manager, `STATUS=${line}`, false),
    write: (text) => manager.isSystemd && writeConsole(text),
    now: boottimeMs,
  });
}

function openState(options: DaemonOptions, program: Program) {
  const { config, node, keys, byHostName } = options;
  const secrets = new ScriptArguments().learn(config);
  const { state } = config.paths;
  requireOwnState(state, config.cluster.name, keys);
  // Open the voter store first, because its lock keeps a second agent out of this state directory.
  const { voter, journal } = inDirectory(state, "the agent's state", "--state-dir", () => ({
    voter: VoterStore.open(state, {
      foreign: (records) => copiedVoter(records, node.name, config.nodes),
    }),
    journal: Journal.open(state, {
      node: node.name,
      onFailure: (text) => logText("error", text),
      filter: (entry) => secrets.hide(entry),
    }),
  }));
  claimState(state, config.cluster.name, keys);
  const logs = new ResourceLogs(state, (level, text) => logText(level, secrets.hide(text)));
  const note = (full: LogEvent) => {
    if (!logs.handle(full)) return;
    const entry = secrets.hide(full);
    writeEventToLog(entry);
    journal.append(entry);
    alerts.handle(entry);
  };
  const alerts = new Notifications(config, node.name, note);
  const close = async (end: End) => {
    await Promise.all([
      alerts.close(end),
      host.close(),
      acknowledgements.close(),
      evidence.close(),
    ]);
    await Promise.all([journal.close(), logs.flush()]);
    endLogging();
  };
  const crashes = new CrashRecord(config.paths.runtime, bootId(), boottimeMs);
  const configs = new ConfigRecorder(options, node.name, note);
  const host = new HostWatch({ node: node.name, byHostName, program: program.path, configs });
  const acknowledgements = new Acknowledgements(() => configs.running.config, node.name, note);
  const evidence = new EvidenceKeeper(() => configs.running.config, node.name);
  const files = new PrivateFiles(() => configs.running.config, node.name, note);
  const reporters = { host, acknowledgements, evidence, alerts, files };
  return { voter, journal, ...reporters, crashes, configs, note, secrets, close };
}

/**
 * Sends a notification to systemd, and returns whether that succeeded. The socket may be full,
 * missing or inaccessible, none of which should stop the agent.
 */
function notifySystemd({ notify }: ServiceManager, state: string, complains = true): boolean {
  try {
    notify(state);
    return true;
  } catch (error) {
    if (!complains) return false;
    const reason = errorMessage(error);
    logText(
      "warning",
      `Cannot send ${state} to systemd: ${reason}. The agent continues, but systemd will ` +
        "terminate it if the unit has Type=notify or WatchdogSec",
    );
    return false;
  }
}

/**
 * Switches to real-time scheduling if it is wanted. Call this before starting any Worker or child
 * process; those must use normal scheduling.
 */
function setUpScheduling(
  wanted: boolean,
  node: string,
  note: (entry: LogEvent) => void,
): "real-time" | "ordinary" {
  const refused = wanted ? runInRealTime() : null;
  if (wanted && refused === null) return "real-time";
  endLoading();
  const text = wanted
    ? `The agent on ${node} cannot use real-time scheduling (${refused}). Under heavy load ` +
      `with a short deadtime, ${node} may be declared down. Run the agent as root or with ` +
      "CAP_SYS_NICE, or set realtime = false"
    : `The agent on ${node} uses normal scheduling (realtime = false)`;
  note({ level: wanted ? "warning" : "info", rule: "scheduling", node, text, known: {} });
  return "ordinary";
}
