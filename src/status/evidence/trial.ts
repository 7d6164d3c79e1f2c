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
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { GroupConfig } from "../../config/types.ts";
import type { EndpointAnswer } from "../../protocol/endpoint_reports.ts";
import type { ServiceRecord } from "../../protocol/service_record.ts";
import type { GroupStatus } from "../types.ts";

/** The milliseconds for which a starting service may give a different answer, or none. */
export const MISMATCH_AFTER = { different: 5000, unanswered: 20_000 } as const;
/** The limits of the wait for a service's first health checks, and the time for a result, in milliseconds. */
const FIRST_CHECKS = { least: 3000, most: 30_000, margin: 1000 } as const;
/** A record travels in heartbeats, so it quotes at most this many characters. */
const OUTPUT_CHARACTERS = 300;

/** The last answers of the node that has served the group most recently. */
export interface Reference {
  readonly node: string;
  readonly answers: readonly string[];
  readonly refused: boolean;
}

/** What the active node knows at one moment. */
export interface Sighting {
  readonly group: GroupStatus;
  /** The answers that the other nodes have got in the present epoch. */
  readonly answers: readonly EndpointAnswer[];
  /** Absent if no node has served the group, or if the active node was the last to do so. */
  readonly reference: Reference | undefined;
  /** Monotonic milliseconds. */
  readonly now: number;
  /** Milliseconds since 1970. */
  readonly wall: number;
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

  constructor(settings: GroupConfig, readonly epoch: number, now: number) {
    this.#settings = settings;
    this.#began = now;
    this.#steadySince = now;
  }

  /** Returns the node's record, updated with what has been seen. */
  judge(record: ServiceRecord, sighting: Sighting): ServiceRecord {
    const { group, now, wall } = sighting;
    const isComplete = this.#followResources(group, now);
    const passed = { group: record.group, digest: record.digest, at: wall, epoch: this.epoch };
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
      return { ...passed, answers, ...(served.every((each) => each.refused) && { refused: true }) };
    }
    if (reference === undefined) return record;
    const result = this.#lastingFailure(sighting, record);
    if (result === undefined) return record;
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

  #firstChecksMs(): number {
    const times = this.#settings.resources.filter(runsPrograms)
      .map(({ monitorInterval, fall = 1 }) => monitorInterval * fall + FIRST_CHECKS.margin)
      .map((ms) => Math.max(ms, FIRST_CHECKS.least));
    return Math.min(Math.max(0, ...times), FIRST_CHECKS.most);
  }

  #lastingFailure(
    { group: { endpoint, owner }, answers, reference, now }: Sighting,
    record: ServiceRecord,
  ): { found: string; unanswered?: true } | undefined {
    const different = answers.find((each) => !isExpected(each, reference, record));
    this.#differsSince = different && (this.#differsSince ?? now);
    if (different !== undefined) {
      const hasLasted = now - this.#differsSince! >= MISMATCH_AFTER.different;
      return hasLasted ? { found: different.text } : undefined;
    }
    // The state disregards the nodes that may have no route to the endpoint.
    const isDown = endpoint?.state === "down" && endpoint.observers.some((node) => node !== owner);
    if (!isDown || now - this.#began < MISMATCH_AFTER.unanswered) return undefined;
    return { found: endpoint.failure ?? "", unanswered: true };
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
