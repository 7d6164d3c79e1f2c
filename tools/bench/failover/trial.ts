/** Runs one contender at its site and injects the failures. */
import { sleep } from "../../../src/os/process/timers.ts";
import type { Cluster, Contender } from "./contender.ts";
import { Probe, type ProbeReport } from "./probe.ts";
import { responder } from "./responder.ts";
import { type NodeName, NODES, otherNode, type Site } from "./site.ts";
import { AddressWatch } from "./watch.ts";
import { withWaitingClient } from "./waiting_client.ts";

/** The timeout for any change of the cluster's state, in milliseconds. */
const TIMEOUT_MS = 60_000;
/** How long the client keeps probing after a failover, in milliseconds. */
const AFTERMATH = 600;
/**
 * The shortest gap that counts as an outage, in milliseconds. A hypervisor can take a core away for
 * 10 or 20 ms. Time in which the client itself was not scheduled is subtracted first.
 */
const MIN_OUTAGE_MS = 25;

/** The result of one crash or switchover. */
export interface Measured {
  /** The client's longest gap across the change of nodes, in milliseconds. */
  readonly outage: number;
  /** The largest delay in sending a probe. Smaller differences are not significant. */
  readonly noise: number;
  /** When the outage began, on CLOCK_MONOTONIC. */
  readonly began?: number;
  /** Set if a waiting client never noticed the move. */
  readonly hangs?: boolean;
}

/** The result of a partition or a pause. */
export interface Disruption {
  /**
   * The total outage during the fault and, in the next field, in the 10 s after it, in
   * milliseconds.
   */
  readonly dark: number;
  readonly darkAfter: number;
  /** The time during which both nodes held the address, in milliseconds. */
  readonly both: number;
  /** How often the replying node changed. */
  readonly switches: number;
}

/** The result of killing or upgrading an agent. */
export interface AgentEnd {
  /** The total outage in milliseconds. */
  readonly dark: number;
  /** The number of nodes that have the address or the managed service afterwards. */
  readonly copies: number;
}

/** The resource usage of an idle cluster. */
export interface Idle {
  /** The usage on both nodes, and on the witness if there is one. */
  readonly hosts: readonly {
    readonly host: string;
    readonly processes: number;
    readonly pssMiB: number;
    readonly rssMiB: number;
    readonly cpuPercent: number;
  }[];
}

/** Runs the scenarios against one contender. */
export class Trial {
  readonly contender: Contender;
  readonly #site: Site;
  readonly #cluster: Cluster;
  readonly #probe: Probe;
  #active: NodeName = "a";

  private constructor(contender: Contender, site: Site, cluster: Cluster) {
    this.contender = contender;
    this.#site = site;
    this.#cluster = cluster;
    this.#probe = new Probe(site);
  }

  /** Starts the cluster and waits until it has an active node and a standby. */
  static async begin(contender: Contender, site: Site, directory: string): Promise<Trial> {
    const cluster = await contender.prepare(site, directory);
    const trial = new Trial(contender, site, cluster);
    for (const node of NODES) await trial.#start(node);
    await cluster.startRest();
    await trial.#settled();
    return trial;
  }

  /** Stops the client. The other processes end when the site is switched off. */
  end(): Promise<void> {
    return this.#probe.end();
  }

  /** Cuts the power of the active node, and measures the failover. */
  async crash(waits = false): Promise<Measured> {
    const victim = this.#active;
    const measured = await this.#measure(() => this.#site.powerCut(victim), waits);
    await this.#site.powerOn(victim);
    await this.#start(victim);
    await this.#settled();
    return measured;
  }

  /** Measures a switchover. */
  async graceful(waits = false): Promise<Measured> {
    const giver = this.#active;
    const measured = await this.#measure(() => this.#cluster.handOver(giver), waits);
    await this.#cluster.rejoin(giver);
    await this.#settled();
    return measured;
  }

  /** Measures the effect of killing the active node's agent without restarting it. */
  async killed(): Promise<AgentEnd> {
    const victim = this.#active;
    const end = await this.#endAgent(async () =>
      signalAll(await this.#cluster.agents(victim), "SIGKILL")
    );
    await this.#site.powerCut(victim);
    await this.#site.powerOn(victim);
    await this.#start(victim);
    await this.#settled();
    return end;
  }

  /** Measures an upgrade of the active node's agent. */
  async upgraded(): Promise<AgentEnd> {
    const end = await this.#endAgent(() => this.#cluster.upgrade(this.#active));
    await this.#settled();
    return end;
  }

  /** Temporarily isolates the nodes from each other. Both can still reach the client. */
  partition(milliseconds: number): Promise<Disruption> {
    return this.#disrupt(milliseconds, () => this.#site.isolate(true), () => {
      return this.#site.isolate(false);
    });
  }

  /** Temporarily pauses the agent of the active node with SIGSTOP. */
  async pause(milliseconds: number): Promise<Disruption> {
    const agents = await this.#cluster.agents(this.#active);
    const signal = (which: Deno.Signal) => Promise.resolve(signalAll(agents, which));
    return await this.#disrupt(milliseconds, () => signal("SIGSTOP"), () => signal("SIGCONT"));
  }

  /** Measures memory and processor usage over an idle period. */
  async idle(milliseconds: number): Promise<Idle> {
    const hosts = ["a", "b", "witness"] as const;
    const before = await Promise.all(hosts.map((host) => this.#accounts(host)));
    await sleep(milliseconds);
    const after = await Promise.all(hosts.map((host) => this.#accounts(host)));
    return {
      hosts: hosts.map((host, index) => {
        const now = after[index]!;
        const ns = now.reduce((sum, each) => sum + each.runNs, 0) -
          before[index]!.reduce((sum, each) => sum + each.runNs, 0);
        return {
          host: host === this.#active ? "active" : host === "witness" ? host : "standby",
          processes: now.length,
          pssMiB: now.reduce((sum, each) => sum + each.pss, 0) / 1024,
          rssMiB: now.reduce((sum, each) => sum + each.rss, 0) / 1024,
          cpuPercent: ns / milliseconds / 1e4,
        };
      }).filter(({ processes }) => processes > 0),
    };
  }

  async #start(node: NodeName): Promise<void> {
    if (!this.contender.movesService) this.#serve(node);
    await this.#cluster.start(node);
  }

  #serve(node: NodeName): void {
    const service = responder(node, this.#site.virtualAddress);
    const [program = "", ...args] = this.#site.on(node, service);
    new Deno.Command(program, { args, stdin: "null", stdout: "null", stderr: "null" }).spawn();
  }

  /** With `waits`, the outage lasts until a waiting client has noticed the move as well. */
  async #measure(action: () => Promise<void>, waits: boolean): Promise<Measured> {
    if (!waits) return await this.#probeMove(action);
    const [probed, noticedAt] = await withWaitingClient(
      this.#site,
      this.#active,
      () => this.#probeMove(action),
    );
    if (noticedAt === null) return { ...probed, hangs: true };
    const began = Math.min(probed.began!, noticedAt);
    return { ...probed, outage: Math.max(probed.began! + probed.outage, noticedAt) - began };
  }

  /** Runs an action that moves the address, and measures the outage. */
  async #probeMove(action: () => Promise<void>): Promise<Measured> {
    const from = this.#active;
    await this.#probe.start();
    // Wait a random time, so that the action can fall anywhere between two heartbeats.
    await sleep(400 + Math.random() * this.contender.deadtime);
    // The check for the address starts programs, which would compete with the nodes for processors.
    const quiet = sleep(this.contender.deadtime + AFTERMATH / 2);
    await Promise.all([action(), quiet.then(() => this.#moved(from))]);
    await sleep(AFTERMATH);
    const report = await this.#probe.stop();
    this.#active = otherNode(from);
    const crossing = report.gaps.filter(({ before, after }) => before === from && after !== from);
    // If the address had moved before the action, the round would count as one without an outage.
    if (report.runs[0]?.who !== from || report.runs.at(-1)?.who !== this.#active) {
      throw new Error(`${this.contender.name}: the client was answered by ${describe(report)}`);
    }
    const outage = Math.max(0, ...crossing.map(({ ms }) => ms));
    return { outage, noise: report.latestProbe, began: crossing[0]?.from ?? NaN };
  }

  async #endAgent(action: () => Promise<void>): Promise<AgentEnd> {
    await this.#probe.start();
    await sleep(400 + Math.random() * this.contender.deadtime);
    await action();
    await sleep(4000 + 2 * this.contender.deadtime);
    const dark = totalOutage(await this.#probe.stop());
    let copies = 0;
    for (const node of NODES) {
      const serves = this.contender.movesService &&
        (await this.#site.pids(node)).some((pid) => commandOf(pid).includes("perl"));
      if (serves || await this.#site.holds(node)) copies++;
    }
    return { dark, copies };
  }

  /** Waits until the other node has the address. */
  async #moved(from: NodeName): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS;
    while (!await this.#site.holds(otherNode(from))) {
      if (performance.now() > deadline) {
        throw new Error(`${this.contender.name}: the address did not leave node ${from}`);
      }
      await sleep(50);
    }
  }

  async #settled(): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS;
    for (;;) {
      for (const active of [this.#active, otherNode(this.#active)]) {
        const held = await this.#site.holds(active) && !await this.#site.holds(otherNode(active));
        if (held && await this.#cluster.ready(active, otherNode(active))) {
          this.#active = active;
          // Let announcements and other activity finish before the next measurement.
          return await sleep(500);
        }
      }
      if (performance.now() > deadline) {
        throw new Error(`${this.contender.name}: no node has the address and a standby`);
      }
      await sleep(100);
    }
  }

  async #disrupt(
    milliseconds: number,
    begin: () => Promise<void>,
    end: () => Promise<void>,
  ): Promise<Disruption> {
    const watch = await AddressWatch.begin(this.#site);
    await this.#probe.start();
    await sleep(500);
    await begin();
    await sleep(milliseconds);
    const during = await this.#probe.stop();
    await this.#probe.start();
    await end();
    await sleep(10_000);
    const after = await this.#probe.stop();
    const { bothMs } = await watch.end();
    await this.#settled();
    return {
      dark: totalOutage(during),
      darkAfter: totalOutage(after),
      both: bothMs,
      switches: during.runs.length + after.runs.length - 2,
    };
  }

  async #accounts(host: NodeName | "witness") {
    const pids = await this.#site.pids(host);
    return pids.filter((pid) => !commandOf(pid).includes("perl")).map((pid) => ({
      runNs: runTime(pid),
      rss: kibibytes(`/proc/${pid}/status`, "VmRSS:"),
      pss: kibibytes(`/proc/${pid}/smaps_rollup`, "Pss:"),
    }));
  }
}

/** The total outage in milliseconds, including one that is still in progress. */
function totalOutage({ gaps, silentAtEnd }: ProbeReport): number {
  const silences = [...gaps.map(({ ms, late }) => ms - late), silentAtEnd];
  return silences.filter((ms) => ms >= MIN_OUTAGE_MS).reduce((sum, ms) => sum + ms, 0);
}

function signalAll(agents: readonly number[], which: Deno.Signal): void {
  for (const pid of agents) {
    try {
      Deno.kill(pid, which);
    } catch {
      // The process has already exited.
    }
  }
}

function describe({ runs }: ProbeReport): string {
  return runs.length === 0 ? "nobody" : runs.map(({ who }) => who).join(", then ");
}

function commandOf(pid: number): string {
  return readOr(`/proc/${pid}/cmdline`, "");
}

/**
 * Returns the CPU time of all threads in nanoseconds. The clock ticks in `stat` are too coarse for
 * idle processes.
 */
function runTime(pid: number): number {
  let sum = 0;
  try {
    for (const { name } of Deno.readDirSync(`/proc/${pid}/task`)) {
      sum += Number(readOr(`/proc/${pid}/task/${name}/schedstat`, "0").split(" ")[0]);
    }
  } catch {
    // The process has exited.
  }
  return sum;
}

/** Reads one amount of memory from a file in `/proc`, or 0 if the process has exited. */
export function kibibytes(file: string, key: string): number {
  const line = readOr(file, "").split("\n").find((each) => each.startsWith(key));
  return Number(line?.match(/\d+/)?.[0] ?? 0);
}

function readOr(file: string, otherwise: string): string {
  try {
    return Deno.readTextFileSync(file);
  } catch {
    return otherwise;
  }
}
