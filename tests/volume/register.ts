/**
 * A model of the group's register, in which a proposal may take effect at any later time, and a
 * checker for the history that clients observe.
 *
 * The model has no clocks, and lets a node take the group at any moment. The leases of the real
 * cluster forbid that, but writes must be safe without them. The simulator tests the volume with
 * the real cluster.
 */

import { replicaIneligibility } from "../../src/cluster/ownership/replica_eligibility.ts";
import { readMetadata } from "../../src/volume/disk/format.ts";
import type { VolumeMessage } from "../../src/volume/types.ts";
import { makeConfig } from "../cluster/configs.ts";
import { factsAbout, STABLE } from "../cluster/decisions.ts";
import type { FakeNode } from "./fake_node.ts";
import type { Request, World } from "./harness.ts";

const CONFIG = makeConfig();

/** The parts of the group's record that concern one volume. */
export interface Register {
  version: number;
  epoch: number;
  owner: { readonly node: number; readonly life: number } | null;
  generation: string;
  upToDate: readonly string[];
}

interface Proposal {
  readonly version: number;
  readonly node: number;
  readonly life: number;
  readonly apply: (register: Register) => void;
  readonly what: string;
}

/** A proposal that is waiting for its new generation to become durable. */
interface Minting {
  readonly generation: string;
  readonly then: () => void;
}

/** The cluster as the volumes see it. The test decides when a failover happens. */
export class Cluster {
  readonly world: World;
  readonly register: Register;
  /** The proposals that may still take effect. */
  readonly proposals: Proposal[] = [];
  readonly #minting: (Minting | null)[] = [null, null];
  /**
   * For each node, whether it has a proposal in progress or has not read the register since its
   * start.
   */
  readonly #busy = [true, true];
  /** The number in the name of the latest generation. */
  generations = 0;
  readonly #served = ["", ""];
  lineage = "line";
  /** Whether `read` renews the owner's lease. */
  leases = true;
  /**
   * For each node, true if it was demoted cleanly in the current epoch and has not released the
   * group yet.
   */
  readonly demoted: (boolean | null)[] = [null, null];
  readonly promoted: number[] = [0, 0];
  onPromoted: (node: FakeNode, epoch: number) => void = () => {};
  log: string[] = [];

  constructor(world: World) {
    this.world = world;
    const [a, b] = world.nodes;
    const first = readMetadata(a.disk.metadata, { volume: "data", size: world.layout.size });
    this.register = {
      version: 1,
      epoch: 0,
      owner: null,
      generation: first.superblock.generations.current,
      upToDate: [a.replicaId, b.replicaId],
    };
    world.onAsk = (node, ask) => this.#asked(node, ask);
  }

  /** Resets the volatile state of a node whose agent restarts. */
  forget(node: number): void {
    this.#minting[node] = null;
    this.#busy[node] = true;
    this.demoted[node] = null;
  }

  /** Whether the node's current agent process owns the group. */
  owns(node: FakeNode): boolean {
    const { owner } = this.register;
    return owner !== null && owner.node === node.index && owner.life === node.life;
  }

  /** Whether the real cluster's rule for replicas allows this node to take the group. */
  mayTake(node: FakeNode): boolean {
    const { report, volume } = node;
    const { upToDate, generation, version, epoch } = this.register;
    if (!volume || !report || this.#busy[node.index] || report.role === "Primary") return false;
    const facts = ({ name, report }: FakeNode) => {
      const isChosen = report!.pending === generation;
      return factsAbout(name, {
        replicas: { data: { ...report!, ...(isChosen && { generation }) } },
      });
    };
    // Include the other node's report only if it is unclean, which may allow this node to take the
    // group.
    const other = this.world.nodes[node.peer]!;
    const nodes = [node, ...(other.report?.unclean ? [other] : [])].map(facts);
    const record = { version, epoch, owner: null, volumes: { data: { generation, upToDate } } };
    const { volumes, groups: [group] } = CONFIG;
    const input = { ...STABLE, group: group!, volumes, self: nodes[0]!, nodes, record };
    return replicaIneligibility(input, record, volumes[0]!, nodes[0]!) === null;
  }

  /** Proposes that the node takes the group in a new epoch. */
  take(node: FakeNode): void {
    const { version, owner } = this.register;
    const life = node.life;
    if (owner === null) {
      // After a release, the in-sync set and its generation are kept, so that the other member can
      // still take over.
      this.#busy[node.index] = true;
      this.#propose(node, life, version, `${node.name} takes`, (register) => {
        register.epoch++;
        register.owner = { node: node.index, life };
      });
      return;
    }
    this.#mint(
      node,
      (generation) =>
        this.#propose(node, life, version, `${node.name} takes`, (register) => {
          register.epoch++;
          register.owner = { node: node.index, life };
          register.generation = generation;
          register.upToDate = [node.replicaId];
        }),
    );
  }

  /** Proposes to release the group. Does nothing unless the node was demoted cleanly. */
  release(node: FakeNode): void {
    if (this.demoted[node.index] !== true || !this.owns(node)) return;
    this.demoted[node.index] = null;
    this.#busy[node.index] = true;
    this.#propose(node, node.life, this.register.version, `${node.name} releases`, (register) => {
      register.owner = null;
    });
  }

  /** Applies the proposal at this index, or drops it if the record has changed since. */
  apply(place: number): void {
    const [proposal] = this.proposals.splice(place, 1);
    if (!proposal) return;
    const { register } = this;
    const chosen = proposal.version === register.version;
    this.log.push(`${proposal.what}${chosen ? "" : ": too late"}`);
    if (!chosen) return;
    proposal.apply(register);
    register.version++;
  }

  /**
   * Simulates a quorum read: delivers the record, and gives an owner its lease and its promotion.
   */
  read(node: FakeNode): void {
    const { volume } = node;
    if (!volume) return;
    const { version, epoch, generation, upToDate } = this.register;
    const record = { generation, upToDate };
    // The read has a higher ballot than the node's earlier agents, so their proposals can no longer
    // be chosen.
    for (let i = this.proposals.length - 1; i >= 0; i--) {
      const one = this.proposals[i]!;
      if (one.node === node.index && one.life !== node.life) this.proposals.splice(i, 1);
    }
    const pendingOwn = this.proposals.some((one) =>
      one.node === node.index && one.life === node.life && one.version === version
    );
    if (!pendingOwn && !this.#minting[node.index]) this.#busy[node.index] = false;
    const mine = this.owns(node);
    volume.handleCommand({ type: "record", epoch, version, mine, record });
    const { report } = node;
    if (!mine || !report) return;
    if (this.leases) volume.lease(epoch, this.world.now + 500);
    if (report.role === "Secondary" && this.demoted[node.index] === null) {
      volume.handleCommand({ type: "promote", epoch, version, lineage: this.lineage, record });
    }
  }

  /**
   * Resumes the current epoch under the `sole` mark, after a restart of the agent without a reboot.
   */
  resumeSole(node: FakeNode): void {
    const { volume, report } = node;
    const { owner, epoch, version, generation, upToDate } = this.register;
    if (!volume || report?.role !== "Secondary" || report.sole !== epoch) return;
    if (owner?.node !== node.index) return;
    this.register.owner = { node: node.index, life: node.life };
    volume.handleCommand({
      type: "promote",
      epoch,
      version,
      lineage: this.lineage,
      record: { generation, upToDate },
    });
  }

  #mint(node: FakeNode, then: (generation: string) => void): void {
    const generation = `g${++this.generations}`;
    this.#busy[node.index] = true;
    this.#minting[node.index] = { generation, then: () => then(generation) };
    node.volume!.handleCommand({ type: "mint", generation });
  }

  #propose(
    node: FakeNode,
    life: number,
    version: number,
    what: string,
    apply: (register: Register) => void,
  ): void {
    this.proposals.push({ version, node: node.index, life, apply, what });
  }

  #asked(node: FakeNode, ask: VolumeMessage): void {
    const life = node.life;
    switch (ask.type) {
      case "minted": {
        const minting = this.#minting[node.index];
        if (minting?.generation !== ask.generation) return;
        this.#minting[node.index] = null;
        minting.then();
        return;
      }
      case "promoted":
        // A repeated `promote` command is answered again, so ignore duplicates.
        if (this.#served[node.index] === `${life} ${ask.epoch}`) return;
        this.#served[node.index] = `${life} ${ask.epoch}`;
        this.promoted[node.index] = ask.epoch;
        this.onPromoted(node, ask.epoch);
        return;
      case "demoted":
        this.demoted[node.index] = ask.clean && ask.epoch === this.register.epoch ? true : null;
        return;
      case "grow":
      case "shrink": {
        const { version, epoch } = this.register;
        if (this.#busy[node.index] || ask.version !== version || ask.epoch !== epoch) return;
        if (ask.type === "grow") {
          this.#busy[node.index] = true;
          this.#propose(node, life, version, `${node.name} grows`, (register) => {
            register.upToDate = [...new Set([...register.upToDate, ask.replicaId])].sort();
          });
          return;
        }
        // Like the real cluster, never remove the last member.
        if (this.register.upToDate.join() === ask.replicaId) return;
        if (ask.replicaId === node.replicaId) {
          // A diskless Primary cannot store a new generation, so the remaining member keeps the
          // current one.
          this.#busy[node.index] = true;
          this.#propose(node, life, version, `${node.name} leaves`, (register) => {
            register.upToDate = register.upToDate.filter((one) => one !== ask.replicaId);
          });
          return;
        }
        this.#mint(
          node,
          (generation) =>
            this.#propose(node, life, version, `${node.name} shrinks`, (register) => {
              register.generation = generation;
              register.upToDate = register.upToDate.filter((one) => one !== ask.replicaId);
            }),
        );
        return;
      }
      default:
    }
  }
}

/** Tracks the values that each block may have, and records violations. */
export class History {
  readonly #cluster: Cluster;
  readonly #blocks: readonly number[];
  /**
   * For each block, the last acknowledged value, or the value that the latest Primary started with.
   */
  readonly truth = new Map<number, number>();
  /** For each block, the unanswered writes that no later promotion has ruled out. */
  readonly open = new Map<number, Set<number>>();
  /** For each block, all values that have ever been its valid content. */
  readonly served = new Map<number, Set<number>>();
  /** For each block, the last value that a FLUSH or FUA has made durable. */
  readonly flushed = new Map<number, number>();
  readonly #flushes = new Map<Request, Map<number, number>>();
  /** Whether unflushed data has been lost, after which only flushed writes are guaranteed. */
  lossy = false;
  readonly violations: string[] = [];

  constructor(cluster: Cluster, blocks: readonly number[]) {
    this.#cluster = cluster;
    this.#blocks = blocks;
    for (const block of blocks) {
      this.truth.set(block, 0);
      this.open.set(block, new Set());
      this.served.set(block, new Set([0]));
      this.flushed.set(block, 0);
    }
    cluster.onPromoted = (node, epoch) => this.promoted(node, epoch);
    cluster.world.onAnswer = (request, errno) => this.answered(request, errno);
  }

  /** Records that a write was submitted. */
  issued(request: Request): void {
    for (const block of request.blocks) this.open.get(block)!.add(request.value);
  }

  /** Records the values that a newly submitted FLUSH must make durable. */
  flushIssued(request: Request): void {
    this.#flushes.set(request, new Map(this.truth));
  }

  /** Updates and checks the history when a request is answered. */
  answered(request: Request, errno: number): void {
    if (errno !== 0) return;
    const node = this.#cluster.world.nodes[request.node]!;
    const current = this.#cluster.owns(node) &&
      this.#cluster.promoted[node.index] === this.#cluster.register.epoch;
    if (request.value > 0) {
      for (const block of request.blocks) {
        const open = this.open.get(block)!;
        if (open.delete(request.value)) {
          // Overlapping writes take effect in the order of arrival, whichever is answered first.
          this.truth.set(block, Math.max(request.value, this.truth.get(block)!));
          this.served.get(block)!.add(request.value);
        } else if (!this.served.get(block)!.has(request.value) && !this.lossy) {
          this.violations.push(
            `write ${request.value} was acknowledged after a failover had lost it`,
          );
        }
        if (request.fua && current) this.#floor(block, request.value);
      }
    }
    const covered = this.#flushes.get(request);
    if (covered && current) { for (const [block, value] of covered) this.#floor(block, value); }
    if (request.blocks.length > 0 && request.value === 0 && current) this.#checkRead(request);
  }

  /** Checks the disk of a new Primary, whose data then becomes the expected content. */
  promoted(node: FakeNode, epoch: number): void {
    if (!this.#cluster.owns(node) || epoch !== this.#cluster.register.epoch) return;
    for (const block of this.#blocks) {
      const found = node.disk.get(block);
      const open = this.open.get(block)!;
      const truth = this.truth.get(block)!;
      if (this.lossy) {
        const floor = this.flushed.get(block)!;
        if (found < floor) {
          this.violations.push(
            `flushed ${floor} of block ${block} lost: ${node.name} has ${found}`,
          );
        }
      } else if (found !== truth && !open.has(found)) {
        this.violations.push(
          `${node.name} is promoted with ${found} in block ${block}, acknowledged is ${truth}`,
        );
      }
      this.truth.set(block, found);
      this.served.get(block)!.add(found);
      open.clear();
    }
    // A Primary that has moved on to this epoch without a demotion still completes its own writes.
    for (const request of this.#cluster.world.requests) {
      const isOwn = request.node === node.index && request.life === node.life;
      if (isOwn && request.value > 0 && request.answered === null) this.issued(request);
    }
  }

  /** Checks that every member of the in-sync set has all acknowledged writes. */
  checkMembers(): void {
    if (this.lossy) return;
    for (const node of this.#cluster.world.nodes) {
      if (!this.#cluster.register.upToDate.includes(node.replicaId)) continue;
      // A failed disk may hold anything, because its replica is about to leave the in-sync set.
      const { disk, unclean } = node.report ?? { disk: "Diskless", unclean: true };
      if (disk === "Diskless" || node.disk.writeError !== 0 || unclean) continue;
      for (const block of this.#blocks) {
        const found = node.disk.get(block);
        if (found !== this.truth.get(block) && !this.open.get(block)!.has(found)) {
          this.violations.push(
            `member ${node.name} has ${found} in block ${block}, not ${this.truth.get(block)}`,
          );
        }
      }
    }
  }

  #floor(block: number, value: number): void {
    if (value > this.flushed.get(block)!) this.flushed.set(block, value);
  }

  /**
   * A write that all members have can wait for the damage list before it is answered. Once a read has
   * returned its data, it must survive as if it had been acknowledged.
   */
  #noteVisible(block: number, value: number): void {
    const { world: { nodes }, register: { upToDate } } = this.#cluster;
    const open = this.open.get(block)!;
    if (!open.has(value) || value < this.truth.get(block)!) return;
    if (!nodes.some(({ notes }) => notes.some(({ rule }) => rule === "data-lost"))) return;
    const members = nodes.filter(({ replicaId }) => upToDate.includes(replicaId));
    if (members.some(({ disk }) => disk.get(block) !== value)) return;
    this.truth.set(block, value);
    for (const each of open) {
      if (each <= value && open.delete(each)) this.served.get(block)!.add(each);
    }
  }

  #checkRead(request: Request): void {
    const data = this.#cluster.world.dataOf(request);
    request.blocks.forEach((block, i) => {
      const found = data[i]!;
      this.#noteVisible(block, found);
      if (found !== this.truth.get(block) && !this.lossy) {
        this.violations.push(
          `read of block ${block} found ${found}, acknowledged is ${this.truth.get(block)}`,
        );
      }
    });
  }
}
