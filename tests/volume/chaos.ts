/**
 * A randomized run of a replicated volume, with writes, flushes, crashes, power failures, link
 * failures and failovers at any moment. The faults then stop, and the volume must recover.
 */

import { readMetadata } from "../../src/volume/disk/format.ts";
import { EXTENT_BYTES } from "../../src/volume/disk/layout.ts";
import { RequestKind, VOLUME_OPERATIONS } from "../../src/volume/types.ts";
import { DISK_TIMEOUT } from "./fake_disk.ts";
import { type Request, World, type WorldOptions } from "./harness.ts";
import { Cluster, History } from "./register.ts";

/** Selects the kinds of faults in a run. */
export interface ChaosOptions extends WorldOptions {
  readonly seed: number;
  readonly steps: number;
  readonly power: boolean;
  /** One disk at a time fails, fills up or returns read errors. */
  readonly disks?: boolean;
  /** With `disks`, a disk fails between requests, as after a failed writeback. */
  readonly writeback?: boolean;
  /** Disks hang for a while, sometimes beyond their timeout. */
  readonly hangs?: boolean;
  /** An operator runs random commands, and agents sometimes start without a configured peer. */
  readonly operator?: boolean;
  /** The configured size increases at random, on one node at a time. */
  readonly grows?: boolean;
  /**
   * Check the disk of every member of the in-sync set after each step, in addition to what clients
   * see.
   */
  readonly strict?: boolean;
  /** Called before each step, to add events of its own. */
  readonly onStep?: (world: World, step: number) => void;
}

/**
 * The blocks that clients write: two adjacent ones in each extent, with more extents than the
 * activity log holds.
 */
function blocksOf(extents: number): number[] {
  return Array.from({ length: extents }, (_, i) => [1024 * i + 7, 1024 * i + 8]).flat();
}

/** The initial and the maximum size of the volume, in extents. */
const EXTENTS = 16;
const EXTENTS_MAX = 22;

/** Performs one run. Returns a description of the first violation, or null. */
export function chaos(options: ChaosOptions): string | null {
  const world = new World({
    extents: EXTENTS,
    logSlots: 12,
    volatileCache: options.power,
    ...options,
  });
  const cluster = new Cluster(world);
  const blocks = blocksOf(options.grows === true ? EXTENTS_MAX : EXTENTS);
  const history = new History(cluster, blocks);
  const { random } = world;
  const steps: string[] = [];
  const fail = (what: string) =>
    `seed ${options.seed}: ${what}\n  register ${JSON.stringify(cluster.register)}\n  ` +
    cluster.log.slice(-12).join("; ") + `\n  ${steps.slice(-30).join(" | ")}`;
  const start = (index: number, boot: boolean) => {
    cluster.forget(index);
    alone[index] = options.operator === true && !isRecovering && random.is(0.1);
    world.start(index, boot, alone[index]);
  };
  world.onForgotten = ({ replicaId }) => {
    if (cluster.register.upToDate.join() === replicaId) history.lossy = true;
  };
  const down = [true, true];
  const off = [false, false];
  const hangs = [false, false];
  let silence = 0;
  world.diskMay = (node) => !hangs[node];
  /** For each node, whether it was started without a configured peer. */
  const alone = [false, false];
  let isRecovering = false;

  const write = () => {
    const node = world.nodes[random.below(2)]!;
    if (node.report?.role !== "Primary" || !node.volume) return;
    const extent = random.below(node.volume.report().size / EXTENT_BYTES);
    const both = random.is(0.3);
    const first = 1024 * extent + 7 + (both ? 0 : random.below(2));
    const waiting =
      world.requests.filter((one) =>
        one.answered === null && one.node === node.index && one.life === node.life
      ).length;
    if (waiting > 24) return;
    const kind = random.next();
    if (kind < 0.75) {
      const next = world.requests.length;
      // Defer an immediate answer until the write has been added to the history.
      const issued = { pending: true };
      const before = world.onAnswer;
      const early: [Request, number][] = [];
      world.onAnswer = (request, errno) => {
        if (request.id === next && issued.pending) early.push([request, errno]);
        else before(request, errno);
      };
      const request = world.request(
        node.index,
        RequestKind.Write,
        first,
        both ? 2 : 1,
        random.is(0.1),
      );
      issued.pending = false;
      world.onAnswer = before;
      history.issued(request);
      for (const [one, errno] of early) before(one, errno);
    } else if (kind < 0.87) {
      const truth = new Map(history.truth);
      const request = world.request(node.index, RequestKind.Flush);
      if (truth.size > 0 && request.answered === null) history.flushIssued(request);
    } else {
      world.request(node.index, RequestKind.Read, first, both ? 2 : 1);
    }
  };

  const progress = () => {
    const kind = random.next();
    if (kind < 0.5 && world.pending.length > 0) {
      world.perform(random.below(world.pending.length));
    } else if (kind < 0.9) {
      world.deliver(random.below(2));
    } else {
      world.now += random.below(30);
      for (const node of world.nodes) node.volume?.tick(world.now);
    }
  };

  const disturb = () => {
    const index = random.below(2);
    const node = world.nodes[index]!;
    const kind = random.next();
    if (options.grows && random.is(0.15)) {
      const extents = node.wanted / EXTENT_BYTES + 1 + random.below(2);
      if (extents > EXTENTS_MAX) return;
      steps.push(`${node.name} is configured with ${extents} extents`);
      node.resize(extents * EXTENT_BYTES);
      return;
    }
    if (options.hangs && random.is(0.3)) {
      const bad = hangs.indexOf(true);
      if (bad < 0) hangs[index] = true;
      else if (random.is(0.3)) return repairDisk(bad);
      else world.nodes[bad]!.volume?.reportDiskStall(silence += DISK_TIMEOUT / 2);
      steps.push(bad < 0 ? `disk of ${node.name} hangs` : "the hang is noticed");
      return;
    }
    if (options.disks && random.is(0.3)) {
      disturbDisk();
      return;
    }
    if (options.operator && random.is(0.3)) {
      const what = VOLUME_OPERATIONS[random.below(VOLUME_OPERATIONS.length)]!;
      steps.push(`${what} ${node.name}`);
      node.volume?.handleCommand({ type: "operate", id: 1, what });
      return;
    }
    if (down[index]) {
      if (kind < 0.8) {
        steps.push(`start ${node.name}${off[index] ? " (boot)" : ""}`);
        start(index, off[index]!);
        down[index] = off[index] = false;
      }
    } else if (kind < 0.12) {
      const power = options.power && random.is(0.6);
      steps.push(`${power ? "power loss" : "kill"} ${node.name}`);
      if (world.crash(index, power)) history.lossy = true;
      down[index] = true;
      off[index] = power;
    } else if (kind < 0.3) {
      world.setLink(random.is(0.4));
      steps.push(`link ${world.linkUp ? "up" : "down"}`);
    } else if (kind < 0.4) {
      cluster.leases = random.is(0.7);
      if (!cluster.leases) node.volume?.lease(cluster.register.epoch, 0);
    } else if (kind < 0.5 && node.report?.role === "Primary") {
      steps.push(`demote ${node.name}`);
      node.volume!.handleCommand({ type: "demote", forced: random.is(0.3) });
    } else if (kind < 0.6) {
      cluster.release(node);
    } else if (kind < 0.7) {
      cluster.resumeSole(node);
    } else if (kind < 0.85 && cluster.mayTake(node)) {
      steps.push(`take ${node.name}`);
      cluster.take(node);
    }
  };

  /** Breaks a disk if none is broken, and otherwise may repair the broken one. */
  const disturbDisk = () => {
    const bad = world.nodes.find(({ disk }) => disk.writeError || disk.readError || disk.metaError);
    if (bad === undefined) {
      const { disk, name, volume } = random.is(0.5) ? world.nodes[0] : world.nodes[1];
      const kind = random.next();
      if (options.writeback) {
        disk.readError = 5;
        volume?.writebackFailed(5);
      } else if (kind < 0.4) disk.writeError = random.is(0.5) ? 5 : 28;
      else if (kind < 0.7) disk.readError = 5;
      else if (kind < 0.8) disk.metaError = 5;
      else Object.assign(disk, { writeError: 5, readError: 5, metaError: 5 });
      steps.push(`disk of ${name}: ${disk.writeError} ${disk.readError} ${disk.metaError}`);
    } else if (random.is(0.5)) {
      repairDisk(bad.index);
    }
  };

  const repairDisk = (index: number) => {
    const node = world.nodes[index]!;
    Object.assign(node.disk, { writeError: 0, readError: 0, metaError: 0 });
    hangs[index] = false;
    world.nodes[index]!.volume?.reportDiskStall(silence = 0);
    steps.push(`disk of ${node.name} repaired`);
    if (node.report?.disk !== "Diskless") return;
    world.crash(index, false);
    down[index] = true;
    off[index] = false;
  };

  const clusterStep = () => {
    if (cluster.proposals.length > 0 && random.is(0.5)) {
      cluster.apply(random.below(cluster.proposals.length));
    } else {
      cluster.read(world.nodes[random.below(2)]!);
    }
  };

  /** The largest size that has been served, which must never decrease. */
  let shown = 0;
  const checkSize = () => {
    for (const node of world.nodes) {
      const { report, name } = node;
      // Ignore a former Primary that has not learned of the failover, because it still has its old
      // size.
      const owns = cluster.owns(node) && report?.epoch === cluster.register.epoch;
      if (!owns || report.role !== "Primary" || report.frozen) continue;
      if (report.size < shown) {
        history.violations.push(`${name} serves ${report.size}, before ${shown}`);
      }
      shown = Math.max(shown, report.size);
    }
  };

  for (let step = 0; step < options.steps; step++) {
    options.onStep?.(world, step);
    const kind = random.next();
    if (kind < 0.3) write();
    else if (kind < 0.88) { for (let i = random.below(8); i >= 0; i--) progress(); }
    else if (kind < 0.97) clusterStep();
    else disturb();
    if (options.strict) history.checkMembers();
    checkSize();
    if (history.violations.length > 0) return fail(`step ${step}: ${history.violations[0]}`);
  }

  // Recovery phase: repair all faults and send no new requests.
  steps.push("RECOVERY");
  isRecovering = true;
  for (const index of [0, 1]) {
    if (alone[index] && !down[index]) {
      world.crash(index, false);
      down[index] = true;
    }
    world.nodes[index]!.volume?.handleCommand({ type: "operate", id: 1, what: "connect" });
  }
  world.setLink(true);
  const size = Math.max(...world.nodes.map(({ wanted }) => wanted));
  for (const node of world.nodes) node.resize(size);
  cluster.leases = true;
  for (const index of [0, 1]) repairDisk(index);
  for (const index of [0, 1]) if (down[index]) start(index, off[index]!);
  const [a, b] = world.nodes;
  const healed = () => {
    const primary = [a, b].filter((node) => node.report?.role === "Primary");
    return primary.length === 1 && cluster.register.upToDate.length === 2 &&
      primary[0]!.report!.peers[0]!.connection === "Connected" &&
      primary[0]!.report!.peers[0]!.outOfSyncBytes === 0 &&
      a.report!.size === size && b.report!.size === size &&
      !a.report!.unclean && !b.report!.unclean && a.report!.disk !== "Inconsistent" &&
      b.report!.disk !== "Inconsistent" && world.pending.length === 0 &&
      world.requests.every((one) =>
        one.answered !== null || world.nodes[one.node]!.life !== one.life
      );
  };
  for (let round = 0; round < 2500 && !healed(); round++) {
    world.run(10);
    while (cluster.proposals.length > 0) cluster.apply(0);
    for (const node of world.nodes) {
      cluster.read(node);
      cluster.resumeSole(node);
      if (cluster.demoted[node.index] === true) cluster.release(node);
    }
    const nobody = world.nodes.every((node) => node.report?.role !== "Primary");
    if (nobody && round % 20 === 19) {
      for (const node of world.nodes) {
        if (cluster.mayTake(node)) {
          cluster.take(node);
          break;
        }
      }
    }
    if (history.violations.length > 0) return fail(`during the recovery: ${history.violations[0]}`);
  }
  if (!healed()) {
    return fail(
      `not healed: ${JSON.stringify(a.report)} ${JSON.stringify(b.report)} ` +
        `${world.requests.filter((one) => one.answered === null).length} unanswered`,
    );
  }
  for (const block of blocks) {
    const found = [a.disk.get(block), b.disk.get(block)];
    if (found[0] !== found[1]) return fail(`block ${block} differs after healing: ${found}`);
    if (found[0] !== history.truth.get(block) && !history.open.get(block)!.has(found[0]!)) {
      return fail(`block ${block} has ${found[0]}, acknowledged is ${history.truth.get(block)}`);
    }
  }
  for (const { name, report } of world.nodes) {
    const { differing = 0 } = report!.verified ?? {};
    if (differing > 0 && !options.disks) return fail(`${name} found ${differing} blocks to differ`);
  }
  for (const node of world.nodes) {
    const reads = world.requests.filter((one) =>
      one.kind === RequestKind.Read && one.node === node.index && one.life === node.life
    ).length;
    if (node.buffers.size > reads) {
      return fail(`${node.name} keeps ${node.buffers.size} buffers`);
    }
    readMetadata(node.disk.region(size), { volume: "data", size });
  }
  return null;
}
