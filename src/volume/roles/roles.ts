/**
 * Performs role changes one at a time: recovery (`opening.ts`), promotion, demotion, new
 * generations, records from the cluster, and the clean mark.
 */

import { Detach, type VolumeContext } from "../context.ts";
import type { Walks } from "../copying/walks.ts";
import type { Metadata } from "../disk/format.ts";
import { disown } from "../history/replica_identity.ts";
import { updateFromRecord } from "../history/record_update.ts";
import { adoption } from "../history/own_writes.ts";
import {
  historyAfter,
  type Promote,
  promotionError,
  withNewestRecord,
} from "../history/promotion.ts";
import type { ActivityLog } from "../requests/activity_log.ts";
import type { Requests } from "../requests/client_queue.ts";
import type { FlushPath } from "../requests/flush.ts";
import type { OpTable } from "../requests/operations.ts";
import type { WritePath } from "../requests/write.ts";
import type { Detachment } from "../source/diskless.ts";
import type { SourceLink } from "../source/source_link.ts";
import type { TargetLink } from "../target/target_link.ts";
import type { ReplicaCommand } from "../types.ts";
import { storePendingGeneration } from "./pending_generation.ts";
import { openReplica } from "./opening.ts";
import { applyOwnRecord, continueInNewEpoch, type RecordCommand } from "./own_record.ts";

/** The components that a role change affects. */
export interface RoleParts {
  readonly table: OpTable;
  readonly log: ActivityLog;
  readonly requests: Requests;
  readonly writes: WritePath;
  readonly flushes: FlushPath;
  readonly walks: Walks;
  readonly source: SourceLink;
  readonly target: TargetLink;
  readonly detachment: Detachment;
}

/** Promotes and demotes this replica. Only one role change runs at a time. */
export class Roles {
  readonly #context: VolumeContext;
  readonly #parts: RoleParts;
  /** Whether a forced demotion is waiting for outstanding I/O. */
  #ending = false;
  /** Whether a clean demotion has finished all requests and has started to flush the members. */
  #flushing = false;
  /**
   * The members have flushed and the session is closed. The role ends when the metadata is durable.
   */
  #leaving = false;
  /** Whether the last demotion was clean. */
  #lastClean = true;
  /** The steps of demotions that are waiting in the task queue. */
  #queuedSteps = 0;

  constructor(context: VolumeContext, parts: RoleParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Whether a forced demotion is in progress, so that I/O completions must be ignored. */
  get ending(): boolean {
    return this.#ending;
  }

  /** Whether this replica should have a session with its peer as the Primary. */
  get replicates(): boolean {
    return this.#context.role === "Primary" && !this.#leaving;
  }

  /** Starts the recovery, which runs before any other task. */
  open(metadata: Metadata): void {
    openReplica(this.#context, this.#parts.log, metadata);
  }

  /** Queues a command from the cluster, or handles it immediately if the disk has failed. */
  handleCommand(command: ReplicaCommand): void {
    const context = this.#context;
    if (context.failure !== null) {
      if (context.role === "Primary" && context.detach !== Detach.No) {
        this.#handleWhileDiskless(command);
      } else this.#handleAfterDiskFailure(command);
      return;
    }
    if (command.type === "demote" && command.forced) context.draining = context.role === "Primary";
    if (command.type === "demote") this.#queuedSteps++;
    context.tasks.add((done) => {
      switch (command.type) {
        case "promote":
          this.#promote(withNewestRecord(context, command), done);
          return;
        case "demote":
          this.#queuedSteps--;
          this.#demote(command.forced, done);
          return;
        case "record":
          this.#record(command, done);
          return;
        case "mint":
          storePendingGeneration(context, this.#parts.target, command, done);
          return;
        case "leaveGroup":
          context.version = 0;
          context.ownRecord = null;
          return done();
        case "disown":
          this.ensureSecondary("its disk is a copy", () => disown(context, command.node));
          return;
        case "close":
          this.#close(done);
      }
    });
  }

  /** Handles the failure of the local disk, which has dropped all tasks. */
  diskFailed(): void {
    if (this.#context.role === "Secondary") this.#parts.target.close();
    // A dropped demotion would never finish. Without a detachment, the cluster repeats it by force.
    else if (!this.#ending && this.#queuedSteps === 0) this.#parts.detachment.begin();
  }

  /** Demotes the replica by force if it is Primary. Must be called from within a task. */
  ensureSecondary(why: string, done: () => void): void {
    if (this.#context.role === "Primary") this.#demoteByForce(why, done);
    else done();
  }

  /** Continues a clean demotion after the last request has finished, by flushing all members. */
  drained(): void {
    const context = this.#context;
    if (!context.draining || this.#flushing || context.role !== "Primary" || this.#ending) return;
    this.#flushing = true;
    this.#parts.flushes.flushMembers(() => {
      if (context.detach !== Detach.No) {
        this.#demoteWithoutDisk();
        context.io.sendToCluster({ type: "demoted", epoch: context.epoch, clean: true });
        return;
      }
      this.#queuedSteps++;
      context.tasks.add((done) => {
        this.#queuedSteps--;
        if (this.#flushing && context.role === "Primary") this.#finishClean(done);
        else done();
      });
    });
  }

  /**
   * Handles a command on a diskless Primary. Nothing is stored locally, because the peer and the
   * cluster state hold everything that matters.
   */
  #handleWhileDiskless(command: ReplicaCommand): void {
    const context = this.#context;
    if (command.type === "demote" && !command.forced) {
      context.draining = true;
      context.changed = true;
      if (this.#parts.requests.drained) this.drained();
    } else if (command.type !== "record") {
      this.#handleAfterDiskFailure(command);
    } else if (command.version >= context.version) {
      context.knownEpoch = Math.max(context.knownEpoch, command.epoch);
      context.version = command.version;
      if (command.epoch < context.epoch) return;
      if (!command.mine || command.epoch > context.epoch) {
        this.#demoteWithoutDisk();
        context.io.sendToCluster({ type: "demoted", epoch: context.epoch, clean: false });
        return;
      }
      context.upToDate = command.record.upToDate;
      context.updateMembers();
      this.#parts.source.recordChanged();
      this.#parts.detachment.recordChanged();
    }
  }

  /**
   * Handles a command after the disk has failed. Nothing can be made durable, so a promotion fails
   * and a demotion is unclean.
   */
  #handleAfterDiskFailure(command: ReplicaCommand): void {
    const { io, epoch } = this.#context;
    const reason = `the disk of ${this.#context.node} has failed: ${this.#context.failure}`;
    switch (command.type) {
      case "promote":
        io.sendToCluster({ type: "promoteFailed", epoch: command.epoch, reason });
        break;
      case "demote":
        this.#demoteWithoutDisk();
        io.sendToCluster({ type: "demoted", epoch, clean: false });
        break;
      case "close":
        this.#demoteWithoutDisk();
        io.sendToCluster({ type: "closed" });
        break;
      default:
    }
  }

  #demoteWithoutDisk(): void {
    const context = this.#context;
    this.#ending = true;
    context.role = "Secondary";
    context.changed = true;
    this.#parts.source.stop();
    this.#parts.target.close();
    this.#parts.requests.abandon();
    this.#parts.writes.partial.reset();
  }

  #promote(command: Promote, done: () => void): void {
    const context = this.#context;
    if (context.role === "Primary" && context.epoch === command.epoch) {
      context.io.sendToCluster({ type: "promoted", epoch: command.epoch });
      return done();
    }
    const unfit = context.role === "Primary" || context.closed
      ? "its replica is already Primary or is being closed"
      : promotionError(context, command);
    if (unfit !== null) {
      const text = `${context.node} cannot become Primary: ${unfit}`;
      const generation = context.superblock.value.generations.current;
      context.logEvent("error", "promote-refused", text, { epoch: command.epoch, generation });
      context.io.sendToCluster({ type: "promoteFailed", epoch: command.epoch, reason: unfit });
      return done();
    }
    this.#parts.target.close();
    // Writes received as Secondary may still be in a volatile cache, and the local activity log
    // does not list them. Flush them before serving.
    context.whenDrained(() => context.ensureFlushed(() => this.#beginEpoch(command, done)));
  }

  #beginEpoch(command: Promote, done: () => void): void {
    const context = this.#context;
    const { superblock, init, replicaId } = context;
    const { record, epoch } = command;
    const alone = record.upToDate.length === 1;
    const resumed = epoch === superblock.value.epoch && epoch !== context.ownRecord?.epoch;
    superblock.update({
      epoch,
      ...historyAfter(context, command),
      ...adoption(context, record.generation),
      pending: superblock.value.pending === record.generation ? null : superblock.value.pending,
      upToDate: record.upToDate,
      unclean: false,
      blank: "no",
      discard: false,
      primarySince: context.wallClock,
      untracked: !context.hasPeer,
      sole: alone ? { epoch, bootId: init.bootId } : null,
    }, () => {
      context.role = "Primary";
      context.draining = false;
      context.epoch = epoch;
      context.resumed = resumed;
      context.rejoinsWith = null;
      context.version = Math.max(context.version, command.version);
      context.upToDate = record.upToDate;
      context.stepJoin({ type: "ended" });
      context.updateMembers();
      this.#flushing = false;
      context.logEvent("info", "promoted", `${context.node} is now Primary`, {
        epoch,
        replicaId,
        generation: record.generation,
        upToDate: record.upToDate.join(" "),
        dirtyBlocks: context.bitmap.count,
      });
      context.io.sendToCluster({ type: "promoted", epoch });
      if (context.hasPeer) this.#parts.source.begin();
      this.#parts.requests.updateFrozen();
      done();
    });
  }

  #demote(forced: boolean, done: () => void): void {
    const context = this.#context;
    if (context.role !== "Primary") {
      context.io.sendToCluster({ type: "demoted", epoch: context.epoch, clean: this.#lastClean });
      done();
      return;
    }
    if (forced) {
      this.#demoteByForce("the group is being stopped by force", done);
      return;
    }
    context.draining = true;
    context.changed = true;
    if (this.#parts.requests.drained) this.drained();
    done();
  }

  #finishClean(done: () => void): void {
    const context = this.#context;
    const { source, log, flushes } = this.#parts;
    this.#leaving = true;
    source.stop();
    flushes.abandon();
    context.whenDrained(() => {
      log.markUnflushedDirty();
      this.#finishDemotion(true, done);
    });
  }

  /**
   * Demotes by force: fails all requests, marks unflushed blocks dirty, and waits for outstanding
   * I/O.
   */
  #demoteByForce(why: string, done: () => void): void {
    const context = this.#context;
    const { source, log, requests, flushes, writes } = this.#parts;
    context.logEvent(
      "warning",
      "demoted-by-force",
      `${context.node} was demoted by force: ${why}`,
      {
        epoch: context.epoch,
      },
    );
    this.#ending = true;
    context.draining = true;
    context.role = "Secondary";
    context.changed = true;
    source.stop();
    log.markUnflushedDirty();
    log.abandon();
    requests.abandon();
    flushes.abandon();
    writes.abandon();
    context.whenDrained(() => this.#finishDemotion(false, done));
  }

  #finishDemotion(clean: boolean, done: () => void): void {
    const context = this.#context;
    const { walks, table, log } = this.#parts;
    walks.abandon();
    table.reset();
    log.reset();
    context.bitmapWriter.flush(() => {
      context.superblock.update(
        { logFrom: log.logFrom, sole: null, lastWrite: context.lastWrite },
        () => {
          context.role = "Secondary";
          context.draining = false;
          context.stepJoin({ type: "ended" });
          context.others = [];
          context.changed = true;
          this.#ending = false;
          this.#flushing = false;
          this.#leaving = false;
          this.#lastClean = clean;
          context.logEvent("info", "demoted", `${context.node} is now Secondary`, {
            clean,
            epoch: context.epoch,
            dirtyBlocks: context.bitmap.count,
          });
          context.io.sendToCluster({ type: "demoted", epoch: context.epoch, clean });
          done();
        },
      );
    });
  }

  #record(command: RecordCommand, done: () => void): void {
    const context = this.#context;
    if (command.version < context.version) {
      done();
      return;
    }
    context.knownEpoch = Math.max(context.knownEpoch, command.epoch);
    if (command.mine) context.ownRecord = command;
    if (command.mine) context.disconnection.givesWay = false;
    if (context.role === "Primary") {
      if (command.mine && command.epoch === context.epoch) {
        return applyOwnRecord(context, this.#parts, command, done);
      }
      if (command.mine && command.epoch > context.epoch && this.#servesAlone) {
        continueInNewEpoch(context, this.#parts, command, done);
        return;
      } else if (command.epoch >= context.epoch) {
        context.version = command.version;
        this.#demoteByForce(`it is not the active node in epoch ${command.epoch}`, () => {
          this.#learn(command, done);
        });
        return;
      }
      done();
      return;
    }
    this.#learn(command, done);
  }

  /** Applies a known-chosen record of an epoch in which this replica is not Primary. */
  #learn(command: RecordCommand, done: () => void): void {
    const context = this.#context;
    context.version = command.version;
    this.#parts.target.closeIfOlderThan(command.epoch);
    const { superblock } = context;
    const change = updateFromRecord(context, command, command.record);
    if (change === null) return done();
    context.changed = true;
    superblock.update(change, done);
  }

  /** Whether this Primary is the only member and has the `sole` mark for its epoch. */
  get #servesAlone(): boolean {
    const { superblock, epoch, isOnlyMember } = this.#context;
    return superblock.value.sole?.epoch === epoch && isOnlyMember;
  }

  #close(done: () => void): void {
    const context = this.#context;
    context.closed = true;
    context.damage.commit();
    this.ensureSecondary("the volume is being closed", () => {
      this.#parts.target.close();
      context.whenDrained(() =>
        context.flushDisk(() =>
          context.bitmapWriter.flush(() =>
            context.superblock.update({ clean: true }, () => {
              context.io.sendToCluster({ type: "closed" });
              done();
            })
          )
        )
      );
    });
  }
}
