/** A model of three hosts that asserts the safety of every order, and can fail at any request. */
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { prepare } from "../../../src/admin/apply/course.ts";
import { execute } from "../../../src/admin/apply/run.ts";
import type {
  DiskFacts,
  HostFacts,
  Pending,
  Survey,
  Target,
} from "../../../src/admin/apply/facts.ts";
import type { Nodes, Ports } from "../../../src/admin/apply/ports.ts";
import type { Order, Probe } from "../../../src/admin/apply/requests.ts";
import type { Plan } from "../../../src/admin/apply/steps.ts";
import { withoutWaitingWitness } from "../../../src/admin/apply/waiting_witness.ts";
import { formatDifferences } from "../../../src/config/changes/change_text.ts";
import { diffConfigs } from "../../../src/config/changes/diff.ts";
import type { Config, VolumeConfig } from "../../../src/config/types.ts";
import type { StatusDocument } from "../../../src/status/types.ts";
import { configOf } from "../../config/sample.ts";

/** The end of the command's process. */
export class Killed extends Error {}

/** A disk that is not blank. */
export interface Disk {
  data?: string;
  replica?: { served: boolean; size: number };
  fileSystemSize?: number;
}

/** One machine. `file`, `running` and the other strings are the texts of configurations. */
export class Host {
  program = false;
  unit = false;
  service = true;
  file: string | null = null;
  undo: { file: string | null } | null = null;
  running: string | null = null;
  applied: string | null = null;
  pending: Pending | null = null;
  history: string[] = [];
  strays: string[] = [];
  dependents: string[] = [];
  readonly votes = new Set<string>();
  readonly disks = new Map<string, Disk>();
}

const FORMATTED = "empty file system";

const configs = new Map<string, Config>();
function parsed(text: string): Config {
  if (!configs.has(text)) configs.set(text, configOf(text));
  return configs.get(text)!;
}

export class Model implements Nodes {
  readonly hosts: Record<string, Host> = { a: new Host(), b: new Host(), w: new Host() };
  readonly formats: string[] = [];
  readonly adopt = new Map<string, string>();
  skipped = "";
  owner = "a";
  maintenance = false;
  /** The simulated milliseconds since the start of the run. */
  time = 0;
  /** The time at which a broken service is noticed. */
  breaksAt = 0;
  /** Called before each order. */
  beforeOrder: (order: Order, node: string) => void = () => {};
  /** Whether the administrator has asked for the undo. */
  wantsUndo = false;
  #pushed: string | null = null;
  #target!: Target;

  /** Runs the command on a node. It carries out the plan unless there are obstacles. */
  async apply(self: string, dryRun = false): Promise<Plan> {
    this.time = 0;
    const pause = () => Promise.resolve(void (this.time += 1000));
    const ports: Ports = {
      nodes: this,
      timeout: 60_000,
      say() {},
      pause,
      now: () => this.time,
      wantsUndo: () => Promise.resolve(this.wantsUndo),
    };
    const text = this.hosts[self]!.file!;
    const choices = { self, adopt: this.adopt, ignoreChecks: false };
    try {
      const job = await prepare(ports, { config: parsed(text), text }, choices);
      if (dryRun) return job.plan;
      if (job.plan.obstacles.length === 0 && job.plan.steps.length > 0) await execute(ports, job);
      return job.plan;
    } finally {
      for (const host of Object.values(this.hosts)) Object.assign(host, host.undo, { undo: null });
    }
  }

  survey(target: Target): Promise<Survey> {
    this.#target = target;
    const nodes = Object.keys(this.hosts).filter((node) => node !== this.skipped);
    const hosts = nodes.map((node) => withoutWaitingWitness(target.config, this.#factsOf(node)));
    return Promise.resolve({ hosts, leaving: [] });
  }

  status(node: string): Promise<StatusDocument | null> {
    return Promise.resolve(this.#statusOf(node));
  }

  returnTo(): never {
    assert.fail("these hosts report no revisions");
  }

  skip([lost]: readonly string[]): void {
    this.skipped = lost!;
  }

  /** No port is taken, every node is reachable, no script fails, and a copy ends at once. */
  probe(_node: string, probe: Probe): Promise<null[]> {
    const list = Object.values(probe).find(Array.isArray) ?? [probe];
    return Promise.resolve(list.map(() => null));
  }

  order(node: string, order: Order): Promise<void> {
    this.beforeOrder(order, node);
    const host = this.hosts[node]!;
    if ("disk" in order) this.#write(host, order);
    else this.#obey(host, order);
    this.#settle();
    return Promise.resolve();
  }

  #obey(host: Host, order: Order): void {
    const { text, config } = this.#target;
    if (order.action === "install-program") host.program = true;
    if (order.action === "install-unit") host.unit = true;
    if (order.action === "take-over") host.service = false;
    if (order.action === "retire-agent") host.running = null;
    if (order.action === "replace-files") [host.undo, host.file] = [{ file: host.file }, text];
    if (order.action === "keep-files") host.undo = null;
    if (order.action === "command" && order.command.type === "push") this.#pushed = config.hash;
    if (order.action === "command" && order.command.type === "move") this.owner = order.command.to!;
    if (order.action === "remember") {
      host.pending = order.pending;
      if (order.pending === null) {
        host.applied = text;
        host.history = [...new Set([config.hash, ...host.history])];
      }
    }
    if (order.action === "start-agent" || order.action === "restart-agent") {
      assert.ok(host.program && host.unit && host.file === text && host.undo === null);
      // The start of a running service has no effect.
      if (order.action === "restart-agent" || host.running === null) host.running = text;
    }
    if (order.action === "grow") {
      const volume = config.volumes.find(({ name }) => name === order.volume)!;
      for (const disk of this.#disksOf(volume)) disk!.fileSystemSize = volume.size;
    }
  }

  #write({ disks }: Host, { action, disk, volume }: Extract<Order, { disk: string }>): void {
    const { size } = this.#target.config.volumes.find(({ name }) => name === volume)!;
    const { data } = disks.get(disk) ?? {};
    if (action === "unformat") assert.deepEqual([data, disks.delete(disk)], [FORMATTED, true]);
    else assert.equal(data !== undefined, action === "adopt", `${action} on ${disk}`);
    if (action === "format") this.formats.push(volume);
    const content = action === "format" ? { data: FORMATTED } : disks.get(disk);
    disks.set(disk, { ...content, replica: { served: false, size } });
  }

  #disksOf({ replicas }: VolumeConfig): (Disk | undefined)[] {
    return replicas.map(({ node, disk }) => this.hosts[node]!.disks.get(disk));
  }

  /** Lets the agents take the pushed file, and serve, resynchronize and grow their volumes. */
  #settle(): void {
    for (const [node, host] of Object.entries(this.hosts)) {
      if (host.running === null || parsed(host.file!).hash !== this.#pushed) continue;
      const { restart } = diffConfigs(parsed(host.running), parsed(host.file!), node);
      if (restart.length === 0) host.running = host.file;
    }
    const { a, b } = this.hosts;
    if (a!.running === null || a!.running !== b!.running) return;
    assert.ok(!a!.service && !b!.service, "the service runs outside the cluster");
    for (const volume of parsed(a!.running).volumes) {
      const disks = this.#disksOf(volume);
      if (!disks.every((disk) => disk?.replica)) continue;
      const [data, other] = new Set(disks.flatMap((disk) => disk!.data ?? []));
      assert.ok(data && !other, `volume ${volume.name} is unformatted or has two contents`);
      if (disks.every((disk) => !disk!.replica!.served)) {
        assert.ok(disks[Number(this.owner === "b")]!.data, `${this.owner} lacks ${volume.name}`);
      }
      const replica = { served: true, size: volume.size };
      for (const disk of disks) Object.assign(disk!, { data, replica });
      for (const host of Object.values(this.hosts)) if (host.running) host.votes.add(volume.name);
    }
  }

  #factsOf(node: string): HostFacts {
    const host = this.hosts[node]!;
    const { config, text } = this.#target;
    return {
      node,
      hasProgram: host.program,
      service: host.unit ? "installed" : "missing",
      unstartable: null,
      status: this.#statusOf(node),
      hasVoted: host.votes.size > 0,
      remembers: [...host.votes],
      texts: [host.applied ?? [], host.file ?? []].flat(),
      history: host.history,
      pending: host.pending,
      revisions: [],
      fileHash: host.file === null ? null : parsed(host.file).hash,
      digests: {},
      copies: [],
      originals: [],
      openCopies: [],
      needsGates: false,
      files: host.file === text ? [] : [resolve(config.file)],
      replicas: config.volumes.flatMap(({ name, replicas }) =>
        replicas.filter((each) => each.node === node).map(({ disk }) => ({
          volume: name,
          disk: diskFacts(host.disks.get(disk)),
          needsStore: false,
          unformattable: null,
          unadoptable: null,
        }))
      ),
      missingMountPoints: [],
      filledMountPoints: [],
      services: node === "w" ? [] : [{
        id: "systemd:app",
        enabled: host.service,
        active: host.service,
        dependents: host.dependents,
      }],
      strays: host.strays,
      findings: [],
    };
  }

  #statusOf(node: string): StatusDocument | null {
    const host = this.hosts[node]!;
    if (host.running === null) return null;
    const [running, file] = [parsed(host.running), parsed(host.file!)];
    const up = Object.keys(this.hosts).filter((it) =>
      this.hosts[it]!.running && it !== this.skipped
    );
    const have = up.length > 1;
    const isBroken = this.hosts[this.owner]!.running?.includes("broken") &&
      this.time >= this.breaksAt;
    return {
      cluster: "web",
      node,
      maintenance: this.maintenance,
      health: { verdict: "OK", problems: [], failover: [] },
      quorum: { have, mode: "majority", votes: up.length, expected: 3 },
      nodes: running.nodes.map(({ name }) => (
        { name, state: up.includes(name) ? "online" : "offline", role: "data", links: [] }
      )),
      groups: running.groups.map(({ name, resources }) => ({
        name,
        owner: have && !isBroken ? this.owner : null,
        state: have && !isBroken ? "running" : "stopped",
        failed: isBroken ? { a: "broken", b: "broken" } : {},
        resources: resources.map(({ id, kind }) => ({ id, kind, state: "running" })),
      })),
      volumes: running.volumes.map((volume) => ({
        name: volume.name,
        role: node === this.owner ? "Primary" : "Secondary",
        disk: "UpToDate",
        connection: "Connected",
        peers: [],
        upToDate: ["a", "b"].filter((_, index) => this.#disksOf(volume)[index]?.replica?.served),
        generation: "",
      })),
      config: {
        ...formatDifferences(diffConfigs(running, file, node)),
        running: running.hash,
        pushed: this.#pushed,
        file: file === running ? null : file.hash,
        problem: null,
        leaving: [],
      },
    };
  }
}

function diskFacts(disk: Disk | undefined): DiskFacts {
  if (disk === undefined) return { holds: "nothing" };
  if (disk.replica === undefined) return { holds: "data", content: disk.data! };
  const { served, size } = disk.replica;
  return {
    holds: "replica",
    use: served
      ? "served"
      : disk.data === FORMATTED
      ? "formatted"
      : disk.data
      ? "adopted"
      : "untouched",
    size,
    isBlank: !disk.data,
  };
}
