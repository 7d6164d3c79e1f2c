/**
 * Finds the main processes of a service for which systemd knows none, such as Postfix or the daemon of
 * an init script. systemd keeps such a unit active while any process remains, or even for ever.
 *
 * The exit status of these processes is unknown, and a helper may exit at any time. A process therefore
 * counts only if its parent is outside the unit, and if it waits for clients on a fixed port or has long
 * been the only such process of a forking service.
 */

import { basename } from "node:path";
import { listeningSockets, socketsOf } from "../../os/net/listeners.ts";
import {
  executableOf,
  isRunning,
  parentOf,
  type ProcessIdentity,
} from "../../os/process/process.ts";
import { runningMs } from "../../os/process/running_time.ts";
import type { UnitState } from "./systemctl.ts";
import { unitProcesses } from "./unit_processes.ts";

/** In milliseconds. */
const TIMES = {
  /** For a successor to appear, if a daemon replaces itself. */
  succession: 1_000,
  /** Until the only process of a forking service cannot be a launcher any more. */
  lasting: 30_000,
};
/** The kernel assigns the ports from this one on, also to helpers. */
const FIRST_ASSIGNED_PORT = 32768;

interface Examined {
  readonly identity: ProcessIdentity;
  /** The name of the executable. An upgrade may change its directory. */
  readonly program: string;
  /** The inodes of its listening sockets. */
  readonly sockets: readonly number[];
}

/** A process without a parent in the unit that is not known to be a main process. */
interface Candidate {
  readonly since: number;
  readonly due: number;
}

/** The main processes of one invocation of a unit. */
export class MainProcesses {
  #mains: readonly Examined[] = [];
  #candidates = new Map<string, Candidate>();
  /** The time of the unit's latest start or reload that all main processes have outlived. */
  #survived = "";
  #missingSince: number | null = null;
  readonly #times: typeof TIMES;

  constructor(times = TIMES) {
    this.#times = times;
  }

  get identities(): ProcessIdentity[] {
    return this.#mains.map(({ identity }) => identity);
  }

  /** Whether `check` would neither learn nor report anything. */
  isSettled(unit: UnitState): boolean {
    return this.identities.every(isRunning) && !this.#others(unitProcesses(unit)).some(this.#isDue);
  }

  /**
   * Learns the main processes of an active unit, and describes one that is gone without a successor.
   * After a reload, a new process of the same program has `reloadTime` milliseconds to listen.
   */
  async check(unit: UnitState, reloadTime: number): Promise<string | null> {
    const [processes, mains] = [unitProcesses(unit), this.#mains];
    const gone = mains.filter(({ identity }) => !isRunning(identity));
    if (gone.length === 0) {
      this.#survived = unit.StateChangeTimestampMonotonic;
      await this.#learn(unit, processes);
      return null;
    }
    const isReloaded = unit.StateChangeTimestampMonotonic !== this.#survived;
    const all = await examine(processes);
    // A concurrent check has found the successors.
    if (this.#mains !== mains) return null;
    const tops = new Set(withoutParent(processes));
    const others = all.filter(({ identity }) =>
      !mains.some((it) => it.identity.pid === identity.pid)
    );
    const successorOf = (main: Examined) =>
      all.filter((each) => succeeds(each, main))
        .toSorted((a, b) => Number(tops.has(b.identity)) - Number(tops.has(a.identity)))[0] ??
        others.find((each) => isReloaded && tops.has(each.identity) && replaces(each, main));
    const lost = gone.find((main) => successorOf(main) === undefined);
    if (lost === undefined) {
      const next = mains.map((main) => gone.includes(main) ? successorOf(main)! : main);
      this.#mains = [...new Map(next.map((each) => [each.identity.pid, each])).values()];
      this.#missingSince = null;
      return null;
    }
    const isStarting = isReloaded && others.some(({ program }) => program === lost.program);
    this.#missingSince ??= runningMs();
    const patience = isStarting ? reloadTime : this.#times.succession;
    if (runningMs() - this.#missingSince < patience) return null;
    return `its main process ${lost.program} (pid ${lost.identity.pid}) has exited`;
  }

  async #learn(unit: UnitState, processes: readonly ProcessIdentity[]): Promise<void> {
    const [others, now] = [this.#others(processes), runningMs()];
    const due = others.filter(this.#isDue);
    this.#candidates = new Map(others.map((each) => {
      const known = this.#candidates.get(keyOf(each)) ?? { since: now, due: now };
      // A daemon may begin to listen at any time. The pauses double, so that a helper costs little.
      return [keyOf(each), due.includes(each) ? { ...known, due: 2 * now - known.since } : known];
    }));
    const isAlone = unit.Type === "forking" && unit.RemainAfterExit === "no" &&
      this.#mains.length === 0 && others.length === 1 &&
      now - this.#candidates.get(keyOf(others[0]!))!.since >= this.#times.lasting;
    let found = (await examine(isAlone ? others : due)).filter((it) =>
      isAlone || it.sockets.length > 0
    );
    if (!isAlone && found.length > 0) {
      const holders = [...this.#mains, ...await examine(processes)];
      found = found.filter((each) => !hasInherited(each, holders));
    }
    found = found.filter(({ identity }) => !this.#isMain(identity));
    if (found.length > 0) this.#mains = [...this.#mains, ...found];
  }

  #others(processes: readonly ProcessIdentity[]): ProcessIdentity[] {
    return withoutParent(processes).filter((each) => !this.#isMain(each));
  }

  #isMain(process: ProcessIdentity): boolean {
    return this.#mains.some(({ identity }) => keyOf(identity) === keyOf(process));
  }

  readonly #isDue = (process: ProcessIdentity): boolean =>
    runningMs() >= (this.#candidates.get(keyOf(process))?.due ?? 0);
}

/** Whether a process of a unit waits for clients on a fixed port. */
export async function listens(unit: UnitState): Promise<boolean> {
  return (await examine(unitProcesses(unit))).some(({ sockets }) => sockets.length > 0);
}

/** A job that a worker leaves in the background, as with exec("job &") in PHP, has the worker's sockets. */
function hasInherited({ identity, sockets }: Examined, holders: readonly Examined[]): boolean {
  const older = holders.filter(({ identity: { startTime, pid } }) =>
    (Number(startTime) - Number(identity.startTime) || pid - identity.pid) < 0
  );
  return sockets.every((inode) => older.some((each) => each.sockets.includes(inode)));
}

/** As after a binary upgrade of nginx, or a reload of HAProxy. */
function succeeds(process: Examined, main: Examined): boolean {
  return process.program === main.program &&
    (process.sockets.length > 0 || main.sockets.length === 0);
}

/** A reload may start another program. The orphans of a crash have inherited their sockets instead. */
function replaces({ sockets }: Examined, main: Examined): boolean {
  return sockets.length > 0 && !sockets.some((inode) => main.sockets.includes(inode));
}

function keyOf({ pid, startTime }: ProcessIdentity): string {
  return `${pid} ${startTime}`;
}

function withoutParent(processes: readonly ProcessIdentity[]): ProcessIdentity[] {
  const pids = new Set(processes.map(({ pid }) => pid));
  return processes.filter(({ pid }) => !pids.has(parentOf(pid)));
}

/** Omits the processes that exit meanwhile, or that the agent may not inspect. */
async function examine(processes: readonly ProcessIdentity[]): Promise<Examined[]> {
  const found: Examined[] = [];
  let listeners: Awaited<ReturnType<typeof listeningSockets>> | undefined;
  for (const identity of processes) {
    const open = await socketsOf(identity.pid);
    if (open.length > 0) listeners ??= await listeningSockets(["tcp", "udp"]);
    const sockets = open.filter((it) =>
      (listeners!.get(it)?.port ?? Infinity) < FIRST_ASSIGNED_PORT
    );
    const path = executableOf(identity.pid);
    if (path === null || !isRunning(identity)) continue;
    found.push({ identity, program: basename(path), sockets });
  }
  return found;
}
