/**
 * Judges whether a group really serves from its active node. This folder performs no I/O.
 *
 * For example, web has run on a, where the other nodes got HTTP status 200. It then moves to b. If one
 * of them gets status 200 again, b has served the group. If they get status 403, or no answer, the
 * record of b gets a mismatch. While the group stays on a, any answer of a working server counts and
 * becomes the expected one, because an application may change its answer at any time.
 *
 * @module
 */
import { causeLines } from "../../base/cause_lines.ts";
import { isAskedByHealth } from "../../config/constraints/hang_checks.ts";
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { GroupConfig } from "../../config/types.ts";
import type { EndpointAnswer } from "../../protocol/endpoint_reports.ts";
import type { ServiceRecord } from "../../protocol/service_record.ts";
import type { GroupStatus } from "../types.ts";

/** The milliseconds for which a starting service may give a different answer, or none. */
export const MISMATCH_AFTER = { different: 5000, unanswered: 20_000 } as const;
/** A slow service gets twice the time that it needed on the previous node, up to this limit. */
const MOST_WARM_UP = 100_000;
/** The limits of the wait for a service's first health checks, and the time for a result, in milliseconds. */
const FIRST_CHECKS = { least: 3000, most: 30_000, margin: 1000 } as const;
/** A record travels in heartbeats, so it quotes at most this many characters. */
const OUTPUT_CHARACTERS = 300;
/** The output is read this many milliseconds before a mismatch, because a drill leaves at once. */
const OUTPUT_LEAD = 3000;

/** The last answers of the node that has served the group most recently. */
export interface Reference {
  readonly node: string;
  readonly answers: readonly string[];
  readonly refused: boolean;
  readonly warmUp: number;
}

/** Returns what the services of a local group have printed. It never rejects. */
export type OutputSource = (group: string) => Promise<readonly string[]>;

/** What the agent provides for a judgement. */
export interface Surroundings {
  /** Monotonic milliseconds. */
  readonly now: number;
  /** Milliseconds since 1970. */
  readonly wall: number;
  readonly outputOf: OutputSource;
}

/** What the active node knows at one moment. */
export interface Sighting extends Surroundings {
  readonly group: GroupStatus;
  /** The answers that the other nodes have got in the present epoch. */
  readonly answers: readonly EndpointAnswer[];
  /** Absent if no node has served the group, or if the active node was the last to do so. */
  readonly reference: Reference | undefined;
}

/** One epoch of a group on the local node. */
export class Trial {
  readonly #settings: GroupConfig;
  readonly #began: number;
  /** Since when all resources have run without a restart. */
  #steadySince: number;
  #restarts = 0;
  #differsSince: number | undefined;
  #output: readonly string[] | undefined;
  #hasReadOutput = false;

  constructor(settings: GroupConfig, readonly epoch: number, now: number) {
    this.#settings = settings;
    this.#began = now;
    this.#steadySince = now;
  }

  /** Returns the node's record, updated with what has been seen. */
  judge(record: ServiceRecord, sighting: Sighting): ServiceRecord {
    const { group, now, wall } = sighting;
    const isComplete = this.#followResources(group, now);
    const health = this.#healthOf(record, group);
    const { digest } = record;
    const passed = { group: record.group, digest, at: wall, epoch: this.epoch, ...health };
    if (this.#settings.endpoint === undefined) {
      // A service that exits at once still counts as started until its first health check.
      const hasPassed = record.at !== undefined && record.epoch === this.epoch;
      const isChecked = hasPassed || now - this.#steadySince >= this.#firstChecksMs();
      return isComplete && isChecked ? passed : record;
    }
    const { reference } = sighting;
    const served = sighting.answers.filter(({ served }) => served);
    if (isComplete && served.some((each) => isExpected(each, reference, record))) {
      const answers = [...new Set(served.map(({ text }) => text))].sort();
      const warmUp = record.epoch === this.epoch
        ? record.warmUp ?? 0
        : Math.round(now - this.#began);
      return {
        ...passed,
        answers,
        ...(served.every((each) => each.refused) && { refused: true }),
        ...(2 * warmUp > MISMATCH_AFTER.unanswered && { warmUp }),
      };
    }
    if (reference === undefined) return record;
    const failure = this.#failure(sighting, record);
    if (failure === undefined) return record;
    const { due, ...result } = failure;
    if (now >= due - OUTPUT_LEAD) void this.#readOutput(sighting.outputOf);
    if (now < due) return record;
    const mismatch = {
      epoch: this.epoch,
      ...result,
      reference: reference.node,
      expected: reference.answers.join(" or "),
      ...(this.#output && { output: this.#output }),
    };
    return { ...record, mismatch };
  }

  /** Returns whether all resources are running. */
  #followResources({ resources }: GroupStatus, now: number): boolean {
    const isComplete = resources.every(({ state }) => state === "running");
    const restarts = resources.reduce((sum, each) => sum + (each.restarts ?? 0), 0);
    if (!isComplete || restarts !== this.#restarts) this.#steadySince = now;
    this.#restarts = restarts;
    const failed = resources.find(({ failure }) => failure !== undefined);
    if (failed !== undefined) {
      const failure = `${failed.id} has failed: ${failed.failure}`.slice(0, OUTPUT_CHARACTERS);
      this.#output = [failure, ...causeLines(failed.output ?? [], OUTPUT_CHARACTERS)];
    }
    return isComplete;
  }

  #healthOf(record: ServiceRecord, group: GroupStatus): Pick<ServiceRecord, "healthPassed"> {
    const asked = this.#settings.resources.filter(isAskedByHealth);
    if (asked.length === 0) return {};
    const hadPassed = record.epoch === this.epoch && record.healthPassed;
    const passing = group.resources.filter((each) => each.healthPassed).map(({ id }) => id);
    const awaited = asked.filter(({ id }) => !passing.includes(id));
    if (hadPassed || awaited.length === 0) return { healthPassed: true };
    // A drill waits for the result, and must not fail because a test runs rarely.
    const isSoon = awaited.every(({ monitorInterval: ms }) => ms > 0 && ms <= FIRST_CHECKS.most);
    return isSoon ? { healthPassed: false } : {};
  }

  #firstChecksMs(): number {
    const times = this.#settings.resources.filter(runsPrograms)
      .map(({ monitorInterval, fall = 1 }) => monitorInterval * fall + FIRST_CHECKS.margin)
      .map((ms) => Math.max(ms, FIRST_CHECKS.least));
    return Math.min(Math.max(0, ...times), FIRST_CHECKS.most);
  }

  /** A service that keeps running may have logged why it does not serve, as a name server does. */
  async #readOutput(outputOf: OutputSource): Promise<void> {
    if (this.#hasReadOutput) return;
    this.#hasReadOutput = true;
    const lines = causeLines(await outputOf(this.#settings.name), OUTPUT_CHARACTERS);
    if (lines.length > 0) this.#output ??= lines;
  }

  /** Returns what is wrong with the endpoint, and the time at which that becomes a mismatch. */
  #failure(
    { group: { endpoint, owner }, answers, reference, now }: Sighting,
    record: ServiceRecord,
  ): { found: string; unanswered?: true; due: number } | undefined {
    const different = answers.find((each) => !isExpected(each, reference, record));
    this.#differsSince = different && (this.#differsSince ?? now);
    if (different !== undefined) {
      return { found: different.text, due: this.#differsSince! + MISMATCH_AFTER.different };
    }
    // The state disregards the nodes that may have no route to the endpoint.
    const isDown = endpoint?.state === "down" && endpoint.observers.some((node) => node !== owner);
    if (!isDown) return undefined;
    const warmUp = Math.min(2 * (reference?.warmUp ?? 0), MOST_WARM_UP);
    const due = this.#began + Math.max(MISMATCH_AFTER.unanswered, warmUp);
    return { found: endpoint.failure ?? "", unanswered: true, due };
  }
}

function isExpected(
  { text, served, refused }: EndpointAnswer,
  reference: Reference | undefined,
  { answers: own = [] }: ServiceRecord,
): boolean {
  if (reference === undefined || reference.answers.includes(text)) return true;
  if (refused) return false;
  // The group may have left the other node because it had begun to refuse its clients there.
  return own.includes(text) || served && reference.refused;
}
