/**
 * Applies a random sequence of events to a volume, and makes backups and off-site copies between
 * them.
 */
import assert from "node:assert/strict";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { EXTENT_BLOCKS } from "../../../src/volume/disk/layout.ts";
import { HISTORY_LENGTH } from "../../../src/volume/history/generations.ts";
import { RequestKind } from "../../../src/volume/types.ts";
import { BLOCK } from "../../volume/fake_disk.ts";
import { Copies, type State, type Truth } from "./copies.ts";
import { Replicas } from "./replicas.ts";

const DAY = 86_400_000;
const zeroes = () => new Array<number>(EXTENT_BLOCKS).fill(0);

/** Every step begins and ends with two equal replicas that are in sync. */
export class Life implements Truth {
  replicas = new Replicas(1);
  state: State = { values: zeroes(), parent: null };
  clock = 20_000 * DAY;
  isDamaged = false;
  readonly copies: Copies;
  /** The names of the steps so far. */
  readonly log: string[] = [];
  readonly #chance: SeededRandom;
  /** For each snapshot, its content and the nodes that have been repaired since it was taken. */
  readonly #snapshots = new Map<string, { state: State; repaired: Set<number> }>();
  #serial = 1;
  #badBlock = -1;
  readonly #steps: Record<string, () => unknown> = {
    snapshot: () => this.#snapshot(),
    rollback: () => this.#rollBack(),
    move: () => this.replicas.move(),
    failover: () => this.#failOver(1),
    "many failovers": () => this.#failOver(HISTORY_LENGTH + 1 + this.#chance.below(8)),
    "new disk": () => this.replicas.replaceDisk(),
    resize: () => this.#resize(),
    "clock step": () => this.clock += (this.#chance.below(800) - 400) * DAY,
    "damage on the Primary": () => this.#damage(this.replicas.primary),
    "damage on the Secondary": () => this.#damage(1 - this.replicas.primary),
    "split brain": () => this.#split("written"),
    "idle partition": () => this.#split("idle"),
    "forced promotion": () => this.#split("forced"),
    "new volume": () => this.#createAgain(),
  };

  constructor(seed: number, root: string) {
    this.#chance = new SeededRandom(seed);
    this.copies = new Copies(root, this);
  }

  /** Takes every kind of step once, in a random order, with writes and copies between them. */
  async round(): Promise<void> {
    for (const left = Object.keys(this.#steps); left.length > 0;) {
      const [name] = left.splice(this.#chance.below(left.length), 1);
      this.log.push(name!);
      this.write();
      await this.#steps[name!]!();
      this.replicas.synchronize();
      if (this.#chance.is(0.5)) await this.copy();
    }
    await this.copy();
    await this.copies.restoreAll();
  }

  /** Changes a few blocks. The bad block is spared, so that the verification finds it. */
  write(): void {
    const values = [...this.state.values];
    for (let left = 1 + this.#chance.below(4); left > 0;) {
      const block = this.#someBlock();
      if (block === this.#badBlock) continue;
      const kind = this.#chance.is(0.2) ? RequestKind.Zero : RequestKind.Write;
      values[block] = this.replicas.write(block, kind);
      left--;
    }
    this.#become(values);
  }

  /** Makes both kinds of copy on a node. */
  async copy(index = this.#chance.below(2)): Promise<void> {
    this.clock += DAY / 3;
    const retention = { keep: 1 + this.#chance.below(4), keepDaily: this.#chance.below(3) };
    await this.copies.backUp(index, retention);
    await this.copies.update(index);
  }

  /** Few chunks are used, so that writes, damage and snapshots meet. */
  #someBlock(): number {
    const extent = this.#chance.below(this.state.values.length / EXTENT_BLOCKS);
    return extent * EXTENT_BLOCKS + this.#chance.below(32);
  }

  #become(values: readonly number[]): void {
    this.state = { values, parent: this.state };
  }

  #snapshot(): void {
    const id = `manual-${++this.#serial}`;
    const label = { id, name: id, kind: "manual", at: this.clock, frozen: false };
    assert.equal(this.replicas.order({ what: "cut", label }), null);
    this.#snapshots.set(id, { state: this.state, repaired: new Set() });
  }

  #rollBack(): void {
    const { replicas } = this;
    const labels = replicas.report().store!.snapshots.filter(({ kind }) => kind === "manual");
    if (labels.length === 0) return;
    const { name } = this.#chance.pick(labels);
    const { state, repaired } = this.#snapshots.get(name)!;
    const problem = replicas.order({ what: "rollback", name, undo: false });
    if (problem === null) {
      this.#become(this.state.values.map((value, i) => state.values[i] ?? value));
    } else assert.ok(repaired.has(replicas.primary) || problem.includes("MiB more"), problem);
    for (const { disk } of replicas.pair.world.nodes) {
      assert.ok(this.state.values.every((value, i) => disk.get(i) === value), "wrong rollback");
    }
  }

  #failOver(times: number): void {
    for (let i = 0; i < times; i++) {
      this.replicas.crash(1 - this.replicas.primary);
      this.replicas.synchronize();
    }
  }

  #resize(): void {
    if (this.state.values.length > 2 * EXTENT_BLOCKS) return;
    this.#become([...this.state.values, ...zeroes()]);
    this.replicas.resize(this.state.values.length * BLOCK);
  }

  async #damage(index: number): Promise<void> {
    const [{ replicas }, chance] = [this, this.#chance];
    const differs = () => [0, 1].map((each) => replicas.report(each).differs ?? false);
    this.#snapshot();
    this.isDamaged = true;
    // Write the block before damaging it, so that even an incremental copy includes the damage.
    const block = this.#badBlock = this.#someBlock();
    this.#become(this.state.values.with(block, replicas.write(block)));
    replicas.pair.world.nodes[index]!.disk.write(block, 1_000_000, true);
    this.#snapshot();
    this.write();
    await this.copy(index);
    replicas.operate("verify");
    assert.deepEqual(differs(), [true, true], "the difference is not reported");
    if (chance.is(0.3)) await this.copy(replicas.primary);
    if (chance.is(0.5)) {
      replicas.crash(1 - index);
      assert.deepEqual(differs(), [true, true], "the difference was forgotten");
    } else if (index === replicas.primary) replicas.move();
    replicas.synchronize();
    assert.deepEqual(differs(), [true, true], "a resync has ended the dispute");
    replicas.operate("verify-repair");
    replicas.synchronize();
    assert.deepEqual(differs(), [false, false], "the repair is not reported");
    [this.isDamaged, this.#badBlock] = [false, -1];
    for (const { repaired } of this.#snapshots.values()) repaired.add(index);
    this.#failOver(chance.below(2));
    if (chance.is(0.7)) this.#rollBack();
    await this.copy();
    await this.copies.restoreAll();
  }

  /** The Primary continues alone and makes copies, but the other side prevails. */
  async #split(how: "written" | "idle" | "forced"): Promise<void> {
    const { replicas, state: common } = this;
    replicas.crash(replicas.primary);
    if (how !== "idle") this.write();
    await this.copy(replicas.primary);
    if (how === "forced") replicas.pair.cluster.lineage = `forced-${++this.#serial}`;
    replicas.usurp();
    this.state = how === "forced" ? { ...common, parent: null } : common;
    this.write();
    if (this.#chance.is(0.5)) await this.copy(replicas.primary);
    replicas.reunite();
  }

  #createAgain(): void {
    const { lineage } = this.replicas.pair.cluster;
    this.replicas = new Replicas(++this.#serial, lineage);
    this.state = { values: zeroes(), parent: null };
  }
}
