/** The periodic work and the administrator's decisions that keep the data of a volume intact. */
import type { Runs } from "../wire/block_frames.ts";
import { Copies } from "../wire/integrity_frames.ts";
import { EIO, type VolumeContext } from "./context.ts";
import type { Verify } from "./copying/verify.ts";
import { clipped } from "./disk/damage_list.ts";
import { EXTENT_BLOCKS, EXTENT_BYTES } from "./disk/layout.ts";
import { piecesOf } from "./disk/seals.ts";
import { concludeRepair } from "./history/differences.ts";
import type { Healer } from "./integrity/healer.ts";
import { probeDisk } from "./integrity/medium.ts";
import { DAY, nextScrubAt, scrubInterval } from "./integrity/scrub_schedule.ts";
import { type Choice, Weight } from "./integrity/rulings.ts";
import type { IntegrityReport, RepairOrder } from "./integrity_types.ts";
import type { Requests } from "./requests/client_queue.ts";
import type { SourceLink } from "./source/source_link.ts";
import type { TargetLink } from "./target/target_link.ts";

/** All times are milliseconds. */
const ROUND = 500;
const PROBE_EVERY = 30_000;
/** Lost blocks are tried again at growing intervals, because each attempt may block the disk. */
const RETRY = { first: 10_000, longest: 3_600_000 } as const;
/** A disk is no longer reported after this time without an error. */
const ERRORS_EXPIRE = 30 * DAY;
/** The blocks that are passed to the healer at once. */
const PORTION = 256;

interface Parts {
  readonly healer: Healer;
  readonly verify: Verify;
  readonly requests: Requests;
  readonly source: SourceLink;
  readonly target: TargetLink;
}

export class Upkeep {
  readonly #context: VolumeContext;
  readonly #parts: Parts;
  #roundAt = 0;
  #probeAt: number;
  #retry = { at: 0, delay: RETRY.first as number, session: 0, wasEarly: false };
  /** The last session in which the mismatched blocks were examined. */
  #mismatchSession = 0;
  /** The administrator's decisions that are being carried out. */
  #orders = 0;
  #reported = "";
  /** Whether a report has shown a repair, which may begin and end between two rounds. */
  #hasShownRepair = false;

  constructor(context: VolumeContext, parts: Parts) {
    this.#context = context;
    this.#parts = parts;
    this.#probeAt = context.init.probesDisk ? context.now + PROBE_EVERY : Infinity;
  }

  get report(): IntegrityReport {
    const context = this.#context;
    const { damage, bitmap, layout, wallClock, superblock, role } = context;
    const { value: { disputed, unlisted }, mismatched, errors: { lastErrorAt } } = damage;
    const due = nextScrubAt(context);
    this.#hasShownRepair ||= this.#isRepairing;
    return {
      ...damage.errors,
      failing: lastErrorAt > 0 && wallClock - lastErrorAt < ERRORS_EXPIRE,
      lost: damage.lostIn(),
      disputed,
      unlisted,
      ...(mismatched.length > 0 && { mismatched }),
      repairing: this.#isRepairing,
      coveredBytes: Math.min(layout.size, bitmap.stamps.count * EXTENT_BYTES),
      nextScrubAt: due,
      overdue: due !== null && role === "Primary" && !this.#parts.verify.active &&
        wallClock - Math.max(due, superblock.value.primarySince ?? 0) > scrubInterval(context)!,
    };
  }

  get #isRepairing(): boolean {
    return this.#parts.healer.isBusy || this.#orders > 0;
  }

  tick(): void {
    const context = this.#context;
    const { now, damage, bitmap: { stamps } } = context;
    this.#parts.healer.review();
    if (context.failure !== null) damage.endWaiting();
    if (this.#hasShownRepair && !this.#isRepairing) {
      this.#hasShownRepair = false;
      context.changed = true;
    }
    if (now < this.#roundAt || !context.isUsable) return;
    this.#roundAt = now + ROUND;
    damage.commit();
    // On a Primary, the activity log covers a broken seal, and the scrub saves the new ones.
    if (stamps.hasChanged && context.role === "Secondary") {
      stamps.hasChanged = false;
      context.bitmapWriter.flush(() => {});
    }
    if (now >= this.#probeAt) this.#probe();
    if (context.serving && !context.draining) this.#reviewDamage();
    const report = JSON.stringify(this.report);
    if (report !== this.#reported && this.#reported !== "") context.changed = true;
    this.#reported = report;
  }

  /** Has the chunk of a block examined, in either role. `done` is called whatever the result is. */
  heal(block: number, done?: () => void): void {
    const { role, draining } = this.#context;
    if (role === "Primary" && !draining) this.#parts.healer.examine(block, block + 1, done);
    else this.#parts.target.repairs.ask(block, done ?? (() => {}));
  }

  /** Begins to carry out an order on the Primary. Returns null, or the reason for refusing it. */
  repair({ keep, zero, block }: RepairOrder): string | null {
    const { damage, node, peerNode, serving, draining, init } = this.#context;
    const { source, verify, requests } = this.#parts;
    const [first, end] = block === undefined ? [0, Infinity] : [block, block + 1];
    const side = keep === node ? "own" : keep === peerNode ? "peer" : null;
    if (!serving || draining) return `${node} is not serving the volume`;
    if (keep !== undefined && side === null) return `${keep} has no replica of the volume`;
    if (block !== undefined && !damage.lists(block)) return `block ${block} is not damaged`;
    if (side === "own" && !source.verifiable && damage.isMismatched(first, end)) {
      this.#acceptAlone(first, end);
      return null;
    }
    if (side !== null && !source.verifiable) {
      return `the replica on ${peerNode} is disconnected or out of sync. Check "bascule volume ` +
        `status ${init.name}"`;
    }
    if (side !== null && block === undefined && damage.value.unlisted) {
      const refusal = verify.begin(side, true);
      if (refusal !== null) return refusal;
    }
    const lost = () => damage.lostIn(first, end).flatMap((each) => [each, 1]);
    const choice: Choice = {
      side: (each) => first <= each && each < end ? side : null,
      weight: Weight.Order,
    };
    const listed = [damage.value.disputed, damage.mismatched].flatMap((runs) =>
      clipped(runs, first, end)
    );
    const finish = () => void this.#orders--;
    this.#orders++;
    // The examination comes first, because a correct copy may have become readable.
    this.#examineAll([...listed, ...lost()], choice, (ok) => {
      if (!ok || side === null && !zero) return finish();
      for (const each of damage.lostIn(first, end)) {
        if (side === null) requests.zeroLostBlock(each);
        else damage.lose(each, side === "own" ? Copies.Own : Copies.Peer);
      }
      damage.commit();
      this.#examineAll(lost(), choice, finish);
    });
    return null;
  }

  /** Ends mismatches without the peer, whose seal or data will show any difference later. */
  #acceptAlone(first: number, end: number): void {
    const { damage, bitmap, bitmapWriter } = this.#context;
    for (const { unit } of piecesOf(clipped(damage.mismatched, first, end), EXTENT_BLOCKS)) {
      bitmap.stamps.drop(unit);
    }
    bitmapWriter.flush(() => {});
    damage.endMismatch(first, end);
    damage.commit();
  }

  #examineAll(runs: Runs, choice: Choice | undefined, done: (ok: boolean) => void) {
    const [first, blocks, ...rest] = runs;
    if (first === undefined || blocks === undefined) return done(true);
    if (blocks > PORTION) rest.unshift(first + PORTION, blocks - PORTION);
    this.#parts.healer.examine(first, first + Math.min(blocks, PORTION), (rulings) => {
      if (rulings === null) done(false);
      else this.#examineAll(rest, choice, done);
    }, choice);
  }

  #reviewDamage(): void {
    const [context, { healer, source, verify }] = [this.#context, this.#parts];
    if (this.#isRepairing) return;
    if (source.verifiable && !verify.active && concludeRepair(context)) source.recordChanged();
    if (source.verifiable && source.session !== this.#mismatchSession) {
      // The peer that has returned may have the correct data.
      this.#mismatchSession = source.session;
      this.#examineAll(context.damage.mismatched, undefined, () => {});
    }
    const [lost, { now }, retry] = [context.damage.lostIn(), context, this.#retry];
    const session = source.verifiable ? source.session : retry.session;
    // A returning peer may have the blocks. Its turn is limited, because an attempt may end a session.
    const hasReturned = session !== retry.session && !retry.wasEarly;
    if (lost.length > 0 && now < retry.at && !hasReturned) return;
    const delay = lost.length === 0 ? RETRY.first : Math.min(2 * retry.delay, RETRY.longest);
    this.#retry = { at: now + delay, delay, session, wasEarly: lost.length > 0 && now < retry.at };
    for (const block of lost) healer.examine(block, block + 1);
  }

  /** Nothing else would notice the death of a disk that no client uses. */
  #probe(): void {
    const context = this.#context;
    this.#probeAt = Infinity;
    probeDisk(context, (result, failed) => {
      this.#probeAt = context.now + PROBE_EVERY;
      const text = `the periodic test read from the disk of ${context.node} failed`;
      const { upToDate, replicaId } = context.superblock.value;
      const isSpare = context.role === "Secondary" && upToDate.some((id) => id !== replicaId);
      // Giving up any other disk could stop a service that would have outlasted a short outage.
      if (result === "dead" && isSpare) context.fail(text, EIO, true);
      else if (result === "dead") context.readFailed(text);
      for (const block of result === "works" ? failed : []) {
        if (context.damage.lists(block)) continue;
        context.readFailed(text, { block });
        this.heal(block);
      }
    });
  }
}
