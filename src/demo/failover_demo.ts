/**
 * The main part of the demo. A cluster on this machine loses its active node under load and fails
 * over without losing a record. The node then returns, is resynchronized, and takes the service
 * back.
 *
 * @module
 */
import { createKeyFile } from "../config/secrets/key_file.ts";
import { selfCommand } from "../os/process/self.ts";
import { request, statusIfRunning } from "../api/client.ts";
import { sleep } from "../os/process/timers.ts";
import type { StatusDocument } from "../status/types.ts";
import { Agents } from "./agents.ts";
import { configuration, Files, GROUP, VOLUME } from "./configuration.ts";
import type { LoadReport } from "./load_client.ts";
import { LoadProcess } from "./load_process.ts";
import { RECORD_SIZE } from "./record_protocol.ts";
import {
  type DemoNetwork,
  loopbackNetwork,
  namespaceNetwork,
  type NodeName,
  NODES,
} from "./network.ts";
import { entriesAfter, type JournalFollower, Timeline } from "./timeline.ts";

const SIZE_MIB = 256;
/** The timeout of each wait for the cluster. */
const TIMEOUT_MS = 60_000;
/** How long the client writes before and after the crash, in milliseconds. */
const LOAD_TIME = 3000;

/** Runs the demo; throws if a record was lost. `verbose`: also print the agents' event logs. */
export async function runFailoverDemo(
  where: "namespaces" | "loopback",
  verbose: boolean,
): Promise<void> {
  const network = where === "namespaces" ? await namespaceNetwork() : loopbackNetwork();
  const directory = await Deno.makeTempDir({ prefix: "bascule-demo-" });
  const demo = new FailoverDemo(network, new Files(directory), verbose);
  try {
    await demo.play();
  } finally {
    await demo.end();
    await network.remove();
    await Deno.remove(directory, { recursive: true });
  }
}

type Verified = Extract<LoadReport, { type: "verified" }>;

class FailoverDemo {
  readonly #network: DemoNetwork;
  readonly #files: Files;
  readonly #timeline = new Timeline();
  readonly #agents: Agents;
  readonly #followers: readonly JournalFollower[];
  #load: LoadProcess | null = null;

  constructor(network: DemoNetwork, files: Files, verbose: boolean) {
    this.#network = network;
    this.#files = files;
    this.#agents = new Agents(network, files);
    this.#followers = verbose
      ? NODES.map((node) => this.#timeline.follow(node, files.runtime(node)))
      : [];
  }

  play(): Promise<void> {
    return this.#agents.withLogsOnFailure(() => this.#chapters());
  }

  async #chapters(): Promise<void> {
    const timeline = this.#timeline;
    timeline.chapter("1. Start two data nodes, a witness and a client");
    timeline.line(`   ${this.#network.description}`);
    await this.#setUp();
    const first = await this.#waitForOwner();
    timeline.event(this.#runningOn(first));
    timeline.event(
      `the client starts writing ${RECORD_SIZE / 1024} KiB records to the replicated volume`,
    );
    const load = this.#load = LoadProcess.start(this.#network, this.#records());
    load.send("load");
    await this.#waitInSync(first, null);
    await sleep(LOAD_TIME);

    timeline.chapter(`2. Failover: ${first} crashes under load`);
    load.send("mark");
    await load.next("mark");
    const crashedAt = timeline.now();
    await this.#agents.powerCut(first);
    const cables = this.#network.virtualAddress === null ? "" : ", and its network links are cut";
    timeline.event(`every process on ${first} is killed with SIGKILL${cables}`, crashedAt);
    const { afterMs } = await load.next("answered");
    const answeredAt = timeline.now();
    const second = await this.#waitForOwner();
    const answered = `the client's writes succeed again after ${afterMs.toFixed(0)} ms`;
    const steps = [...await this.#failoverSteps(first, second, crashedAt), {
      text: answered,
      at: answeredAt,
    }];
    for (const { text, at } of steps.sort((a, b) => a.at - b.at)) timeline.event(text, at);
    await sleep(LOAD_TIME);
    load.send("mark");
    const crashOutage = (await load.next("mark")).longestGapMs;

    timeline.chapter(`3. Verify that ${second} has every acknowledged write`);
    const afterCrash = await this.#verify(load, second);

    timeline.chapter(`4. Resync: ${first} returns and receives only the blocks that changed`);
    load.send("load");
    await this.#network.powerOn(first);
    this.#agents.start(first);
    timeline.event(`${first} starts again while the client keeps writing`);
    await this.#waitInSync(second, first);

    timeline.chapter(`5. Switchover: move the service back to ${first}`);
    await sleep(LOAD_TIME / 3);
    load.send("mark");
    await load.next("mark");
    const movedAt = timeline.now();
    timeline.event(`bascule move ${GROUP} ${first}`, movedAt);
    await request(this.#files.runtime(second), "POST", "/v1/command", {
      type: "move",
      group: GROUP,
      to: first,
    });
    // Requests for the status would delay the agents during the outage.
    await sleep(LOAD_TIME / 3);
    await this.#waitForOwner(first);
    const texts = { running: this.#runningOn(first) };
    for (const { text, at } of await this.#steps(first, movedAt, texts)) timeline.event(text, at);
    await sleep(LOAD_TIME / 3);
    load.send("mark");
    const moveOutage = (await load.next("mark")).longestGapMs;
    await this.#waitInSync(first, null);
    const afterMove = await this.#verify(load, first);

    const outages = { crash: crashOutage, move: moveOutage };
    this.#summarize(load.acknowledged, outages, [afterCrash, afterMove]);
  }

  /** Terminates every process that the demo has started. */
  async end(): Promise<void> {
    await Promise.all(this.#followers.map((follower) => follower.stop()));
    await this.#load?.end();
    await this.#agents.end();
  }

  #records(): number {
    return (SIZE_MIB << 20) / RECORD_SIZE;
  }

  async #setUp(): Promise<void> {
    const service = selfCommand(new URL("src/demo/service_main.ts", Deno.mainModule).href);
    const text = configuration(this.#network, this.#files, service, SIZE_MIB);
    createKeyFile(this.#files.key);
    await Deno.writeTextFile(this.#files.configuration, text);
    await this.#agents.prepare(VOLUME);
    for (const node of NODES) this.#agents.start(node);
  }

  #runningOn(node: NodeName): string {
    const address = this.#network.virtualAddress?.split("/")[0];
    const suffix = address === undefined ? "" : `, with the virtual IP address ${address}`;
    return `group ${GROUP} is running on ${node}${suffix}`;
  }

  /** The main steps of the failover, with their times from the new active node's event log. */
  #failoverSteps(from: NodeName, to: NodeName, since: number) {
    return this.#steps(to, since, {
      "peer-dead": `${to} declares ${from} down, because its heartbeats have stopped`,
      promoted: `${to} takes over with the witness's vote, and its replica becomes Primary`,
      running: this.#runningOn(to),
    });
  }

  /** Dates each text by the first event of its rule that a node has logged since a time. */
  async #steps(node: NodeName, since: number, texts: Readonly<Record<string, string>>) {
    const entries = await entriesAfter(this.#files.runtime(node), 0);
    return Object.entries(texts).flatMap(([rule, text]) => {
      const entry = entries.find((each) => each.rule === rule && this.#timeline.at(each) >= since);
      return entry === undefined ? [] : [{ text, at: this.#timeline.at(entry) }];
    });
  }

  #status(node: NodeName): Promise<StatusDocument | null> {
    return statusIfRunning(this.#files.runtime(node));
  }

  /** Waits until the group runs on any node, or on `wanted` if that is given. */
  async #waitForOwner(wanted?: NodeName): Promise<NodeName> {
    return await this.#until(`group ${GROUP} to start`, async () => {
      for (const node of NODES) {
        if (wanted !== undefined && node !== wanted) continue;
        const group = (await this.#status(node))?.groups.find((group) => group.name === GROUP);
        if (group?.owner === node && group.state === "running") return node;
      }
      return null;
    });
  }

  /** Waits until both replicas are up to date, showing the progress of a resync. */
  async #waitInSync(primary: NodeName, target: NodeName | null): Promise<void> {
    await this.#until("the replicas to be in sync", async () => {
      const volume = (await this.#status(primary))?.volumes.find((each) => each.name === VOLUME);
      const peer = volume?.peers[0];
      if (volume === undefined || peer === undefined) return null;
      if (target !== null && peer.resync !== undefined) {
        this.#timeline.progress(
          `resync of ${(peer.resync.totalBytes / (1 << 20)).toFixed(0).padStart(4)} MiB`,
          peer.resync.doneBytes,
          peer.resync.totalBytes,
        );
      }
      return volume.upToDate.length === 2 ? true : null;
    });
    this.#timeline.event("both replicas are in sync");
  }

  async #verify(load: LoadProcess, from: NodeName): Promise<Verified> {
    load.send("pause");
    await load.next("paused");
    load.send("verify");
    const result = await load.next("verified");
    this.#timeline.event(
      `${result.records} records read back from ${from} and compared by SHA-256: ${result.lost} lost`,
    );
    return result;
  }

  /** Prints the client's downtime and the result of the verification; throws if a record was lost. */
  #summarize(
    acknowledged: number,
    outages: { readonly crash: number; readonly move: number },
    verified: readonly Verified[],
  ): void {
    const timeline = this.#timeline;
    const sum = (key: "records" | "bytes" | "lost") =>
      verified.reduce((total, each) => total + each[key], 0);
    timeline.chapter("Summary");
    timeline.line(`  client downtime, failover     ${ms(outages.crash)}`);
    timeline.line(`  client downtime, switchover   ${ms(outages.move)}`);
    timeline.line(`  acknowledged writes           ${figure(acknowledged)}`);
    timeline.line(
      `  records verified              ${figure(sum("records"))} (${
        Math.round(sum("bytes") / (1 << 20))
      } MiB, in two passes)`,
    );
    timeline.line(`  records lost                  ${figure(sum("lost"))}`);
    if (this.#network.virtualAddress === null) {
      timeline.line(
        "\nSkipped: the virtual IP address and cut links, because they require network namespaces.",
      );
    }
    if (sum("lost") > 0) throw new Error("acknowledged records were lost");
    if (sum("records") === 0) throw new Error("the client could not write any record");
  }

  async #until<T>(what: string, probe: () => Promise<T | null>): Promise<T> {
    const deadline = performance.now() + TIMEOUT_MS;
    while (performance.now() < deadline) {
      const found = await probe();
      if (found !== null) return found;
      this.#agents.check();
      await sleep(20);
    }
    throw new Error(`timed out after ${TIMEOUT_MS / 1000} s waiting for ${what}`);
  }
}

function ms(value: number): string {
  return `${figure(value)} ms`;
}

function figure(value: number): string {
  return value.toFixed(0).padStart(5);
}
