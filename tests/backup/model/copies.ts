/**
 * Makes backups and off-site updates in a real directory, in the order of the commands, and compares
 * them with what the clients wrote. The expectations use neither generations nor periods.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { Source } from "../../../src/backup/image.ts";
import { claimCopy } from "../../../src/backup/offsite/claim.ts";
import { OffsiteCopy } from "../../../src/backup/offsite/copy.ts";
import { OffsiteReceiver, OffsiteSender } from "../../../src/backup/offsite/update.ts";
import type { Repository } from "../../../src/backup/repository.ts";
import type { Retention } from "../../../src/backup/retention.ts";
import { lastOwn, placeInSeries, suspectIds } from "../../../src/backup/series.ts";
import { localTransport } from "../../../src/backup/session.ts";
import { backUp, restorable, restore } from "../../../src/backup/transfer.ts";
import { expireBackups } from "../../../src/backup/jobs/expiry.ts";
import { TERMINAL } from "../../../src/cli/base/terminal.ts";
import { labelOfCopy, standsIn } from "../../../src/wire/copy_origin.ts";
import type { SnapshotLabel } from "../../../src/wire/snapshot_frames.ts";
import { sourceOf } from "../images.ts";
import { idsOf, open } from "../repositories.ts";
import { bytesOf, type Replicas } from "./replicas.ts";

/** The content of the volume after a change, and the state from which it was reached. */
export interface State {
  readonly values: readonly number[];
  readonly parent: State | null;
}

/** The actual state of the volume, against which the copies are checked. */
export interface Truth {
  readonly replicas: Replicas;
  readonly state: State;
  readonly clock: number;
  /** A replica has a wrong block. */
  readonly isDamaged: boolean;
}

interface Made {
  readonly state: State;
  readonly mayBeWrong: boolean;
}

/** The repository and the off-site copy. */
export class Copies {
  readonly #root: string;
  readonly #truth: Truth;
  readonly #backups = new Map<number, Made>();
  #offsite: Made | null = null;
  #cuts = 0;

  constructor(root: string, truth: Truth) {
    this.#root = root;
    this.#truth = truth;
  }

  /** Makes a backup on a node, and applies the retention. */
  async backUp(index: number, retention: Retention): Promise<void> {
    await using repository = await open(this.#root);
    const [backups, history] = [await repository.list(), this.#history(index)];
    const [own, last] = [lastOwn(backups, history), backups.at(-1)];
    if (own) this.#judge(this.#backups.get(own.id)!, standsIn(own.head, history));
    else assert.ok(!last || !this.#isPast(this.#backups.get(last.id)!), "a series was abandoned");
    const previous = last ? await repository.manifest((own ?? last).id) : null;
    const place = placeInSeries(backups, history, String(this.#cuts));
    await this.#copy(index, "backup", own?.head.snapshot, async (source, snapshot) => {
      const head = { cluster: "web", ...place, snapshot, increments: 0 };
      const id = await backUp(repository, source, head, previous, () => {});
      this.#backups.set(id, this.#present);
      assert.ok(this.#truth.isDamaged || await this.#isRight(repository, id), "wrong new backup");
    });
    await expireBackups(repository, retention, TERMINAL);
    const kept = await idsOf(repository);
    for (const { id } of backups.filter(({ id }) => !kept.includes(id))) {
      assert.ok(this.#isPast(this.#backups.get(id)!), `another history expired backup ${id}`);
      assert.ok(kept.filter((each) => each > id).length >= retention.keep, `${id} expired early`);
    }
  }

  /** Updates the off-site copy from a node. The copy of another history must first be reset. */
  async update(index: number): Promise<void> {
    const history = this.#history(index);
    const connect = () => new OffsiteSender(localTransport(new OffsiteReceiver(this.#root)));
    const origin = { cluster: "web", lineage: history.lineage };
    const claim = (sender: OffsiteSender) =>
      claimCopy(sender, "data", origin, () => Promise.resolve(history));
    const attempt = async () => {
      await using sender = connect();
      return await claim(sender);
    };
    if (this.#offsite && !this.#isPast(this.#offsite)) {
      await assert.rejects(attempt, /OVERWRITE/, "another history may overwrite the copy");
      this.#checkImage();
      this.#reset();
      // The reset must still permit an overwrite after this interrupted update.
      await attempt();
    }
    await using sender = connect();
    const { snapshot, own } = await claim(sender);
    if (own) this.#judge(this.#offsite!, standsIn(own, history));
    await this.#copy(
      index,
      "offsite",
      snapshot ?? undefined,
      (source, label) => sender.update(source, label, () => {}),
    );
    this.#offsite = this.#present;
    this.#checkImage();
  }

  /** Restores every backup. The repository alone must identify each wrong one as suspect. */
  async restoreAll(): Promise<void> {
    await using repository = await open(this.#root);
    const named = suspectIds(await repository.list());
    for (const id of await idsOf(repository)) {
      if (await this.#isRight(repository, id)) continue;
      assert.ok(this.#backups.get(id)!.mayBeWrong, `backup ${id} is wrong`);
      assert.ok(named.includes(id), `backup ${id} is wrong, but is not named`);
    }
  }

  /** The backups that a node names as suspect. */
  async suspects(index: number): Promise<number[]> {
    await using repository = await open(this.#root);
    return suspectIds(await repository.list(), this.#history(index));
  }

  get #present(): Made {
    return { state: this.#truth.state, mayBeWrong: this.#truth.isDamaged };
  }

  #history(index: number) {
    const { store, lineage } = this.#truth.replicas.report(index);
    return { ...store, lineage: lineage! };
  }

  #isPast({ state }: Made): boolean {
    let each: State | null = this.#truth.state;
    while (each !== null && each !== state) each = each.parent;
    return each !== null;
  }

  #judge(made: Made, isEnough: boolean): void {
    assert.ok(this.#isPast(made), "the copy of another history is continued");
    assert.ok(
      !isEnough || !made.mayBeWrong || this.#truth.isDamaged,
      "no copy is due after a repair",
    );
  }

  #reset(): void {
    using copy = new OffsiteCopy(this.#root, "data", false);
    copy.reset();
  }

  #checkImage(): void {
    const { state, mayBeWrong } = this.#offsite!;
    const expected = bytesOf(state.values);
    const image = Deno.readFileSync(`${this.#root}/data.img`).subarray(0, expected.length);
    assert.ok(mayBeWrong || Buffer.compare(image, expected) === 0, "the off-site copy is wrong");
  }

  async #isRight(repository: Repository, id: number): Promise<boolean> {
    const manifest = await restorable(repository, id);
    const image = new Uint8Array(manifest.head.snapshot.size);
    const write = (at: number, data: Uint8Array) => Promise.resolve(image.set(data, at));
    await restore(repository, manifest, { ...sourceOf(image), write }, () => {});
    return Buffer.compare(image, bytesOf(this.#backups.get(id)!.state.values)) === 0;
  }

  async #copy(
    index: number,
    kind: string,
    base: SnapshotLabel | undefined,
    send: (source: Source, label: SnapshotLabel) => Promise<void>,
  ): Promise<void> {
    const { replicas, clock: at } = this.#truth;
    const id = `${kind}-${++this.#cuts}`;
    const older = [0, 1].flatMap((each) => replicas.report(each).store!.snapshots);
    const cut = { id, name: id, kind, at, frozen: false };
    assert.equal(replicas.order({ what: "cut", label: cut }), null);
    const label = replicas.report(index).store!.snapshots.find((each) => each.id === id)!;
    await send(replicas.source(index, label, base), labelOfCopy(label));
    for (const { name } of older.filter((each) => each.kind === kind)) {
      replicas.order({ what: "delete", name });
    }
  }
}
