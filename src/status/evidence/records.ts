/**
 * The service records of all nodes. Each node writes only its own, so a reinstalled machine is untested
 * again. It keeps copies of the others, because a failover needs the answer of the node that has failed.
 *
 * A node stores the time of a group that keeps serving only now and then. After a power failure, the
 * copies therefore have a later time than its own record. They keep that time, and send it back.
 */
import { createHash } from "node:crypto";
import { isInstance } from "../../config/constraints/instances.ts";
import { canonical } from "../../config/syntax/canonical.ts";
import type { Config, GroupConfig } from "../../config/types.ts";
import type { EndpointAnswer, EndpointReports } from "../../protocol/endpoint_reports.ts";
import type { ServiceRecord } from "../../protocol/service_record.ts";
import type { NodeEvidence } from "../evidence_status.ts";
import type { GroupStatus, StatusDocument } from "../types.ts";
import { type Reference, type Surroundings, Trial } from "./trial.ts";

/** The most records in one heartbeat, which must not become too long for a serial link. */
const PAGE = 4;

/** The records of each node. */
export type StoredRecords = Readonly<Record<string, readonly ServiceRecord[]>>;

interface Subject {
  readonly settings: GroupConfig;
  readonly digest: string;
  trial?: Trial | undefined;
}

/** One node's view of the records. */
export class ServiceRecords {
  /** Increases with every change, except for the time of a group that keeps serving. */
  version = 0;
  readonly #node: string;
  readonly #machine: string | undefined;
  /** By node, and then by group. */
  readonly #records = new Map<string, Map<string, ServiceRecord>>();
  readonly #reports = new Map<string, EndpointReports>();
  #subjects = new Map<string, Subject>();
  /** The groups of the own records, in the order in which they will be sent. */
  #queue: string[] = [];
  /** For each group, the time that another node has lost. */
  readonly #later = new Map<string, NonNullable<ServiceRecord["later"]>>();

  /** @param machine identifies this machine, because a state directory may be restored to another */
  constructor(node: string, stored: StoredRecords, machine?: string) {
    this.#node = node;
    this.#machine = machine;
    for (const [each, records] of Object.entries(stored)) {
      const own = records.filter((record) => [undefined, machine].includes(record.machine));
      this.#records.set(each, new Map(own.map((record) => [record.group, record])));
    }
  }

  /** Whether a group is running on this node, so that the time of its record advances. */
  get isServing(): boolean {
    return this.#subjects.values().some(({ trial }) => trial !== undefined);
  }

  /** What the next agent needs. */
  get stored(): StoredRecords {
    return Object.fromEntries([...this.#records].map(([node, all]) => [node, [...all.values()]]));
  }

  /** Applies a configuration. It must be called before any other method. */
  follow({ groups }: Config): void {
    // An instance never changes its node.
    const movable = groups.filter(({ name }) => !isInstance(name));
    this.#subjects = new Map(movable.map((settings) => {
      const digest = evidenceDigest(settings);
      const old = this.#subjects.get(settings.name);
      return [settings.name, {
        settings,
        digest,
        trial: old?.digest === digest ? old.trial : undefined,
      }];
    }));
    for (const [node, records] of this.#records) {
      for (const group of records.keys()) {
        if (!this.#isCandidate(node, group) && records.delete(group)) this.version++;
      }
    }
    this.#queue = [...this.#subjects.keys()].filter((group) =>
      this.#isCandidate(this.#node, group)
    );
    for (const group of this.#queue) {
      const { digest } = this.#subjects.get(group)!;
      // An empty record replaces the copies that other nodes have of an earlier one.
      this.#put(this.#node, this.#valid(this.#node, group) ?? { group, digest });
    }
  }

  /** Takes the parts of a peer's heartbeat. `wall` is the time in milliseconds since 1970. */
  hear(
    node: string,
    records: readonly ServiceRecord[] | undefined,
    reports: EndpointReports,
    wall: number,
  ): void {
    this.#reports.set(node, reports);
    if (records === undefined && this.#records.delete(node)) this.version++;
    for (const { later, ...record } of records ?? []) {
      if (!this.#isCandidate(node, record.group)) continue;
      this.#copy(node, record, wall);
      if (later?.node === this.#node) this.#correct({ ...record, ...later }, wall);
    }
  }

  /** Returns the own records for the next heartbeat. They take turns, and a changed one comes first. */
  page(): ServiceRecord[] {
    const groups = this.#queue.splice(0, PAGE);
    this.#queue.push(...groups);
    return groups.map((group) => {
      const { machine: _machine, ...record } = this.#valid(this.#node, group)!;
      const later = this.#later.get(group);
      // The other node's next outdated record renews it.
      this.#later.delete(group);
      return { ...record, ...(later && { later }) };
    });
  }

  /** Updates the own records. */
  observe(document: StatusDocument, surroundings: Surroundings): void {
    for (const group of document.groups) {
      const record = this.#valid(this.#node, group.name);
      if (record === undefined) continue;
      if (!this.#put(this.#node, this.#judged(record, group, document, surroundings))) continue;
      this.#queue = [group.name, ...this.#queue.filter((name) => name !== group.name)];
    }
  }

  /** Adds the evidence to the groups of a status document. */
  described(document: StatusDocument): StatusDocument {
    const groups = document.groups.map((group) => {
      const candidates = this.#subjects.get(group.name)?.settings.candidates;
      const evidence = candidates?.flatMap((node) => this.#evidenceOf(node, group.name) ?? []);
      return evidence ? { ...group, evidence } : group;
    });
    return { ...document, groups };
  }

  #copy(node: string, record: ServiceRecord, wall: number): void {
    const old = this.#records.get(node)?.get(record.group);
    const at = laterTime(old, record, wall);
    if (at !== undefined) this.#later.set(record.group, { node, epoch: record.epoch!, at });
    this.#put(node, at === undefined ? record : { ...record, at });
  }

  #correct(heard: ServiceRecord, wall: number): void {
    const own = this.#valid(this.#node, heard.group);
    const at = own && laterTime(heard, own, wall);
    if (at === undefined) return;
    this.#put(this.#node, { ...own!, at });
    this.version++;
  }

  #judged(
    record: ServiceRecord,
    group: GroupStatus,
    document: StatusDocument,
    surroundings: Surroundings,
  ): ServiceRecord {
    const { name, owner, state, epoch = 0, failed = {} } = group;
    const subject = this.#subjects.get(name)!;
    if (owner !== this.#node || state !== "running") {
      // The time at which the group has left this node must be stored.
      if (subject.trial !== undefined) this.version++;
      subject.trial = undefined;
      // The answers remain, because the node that takes over is compared with them.
      const { at: _at, ...withoutTime } = record;
      return Object.hasOwn(failed, this.#node) ? withoutTime : record;
    }
    if (subject.trial?.epoch !== epoch) {
      subject.trial = new Trial(subject.settings, epoch, surroundings.now);
    }
    const answers = this.#answersIn(document, name, epoch);
    const newest = this.#newestAnswers(name);
    const reference = newest?.node === this.#node ? undefined : newest;
    const judged = subject.trial.judge(record, { group, answers, reference, ...surroundings });
    const isNew = judged !== record && this.#machine !== undefined;
    return isNew ? { ...judged, machine: this.#machine } : judged;
  }

  #answersIn({ nodes }: StatusDocument, group: string, epoch: number): EndpointAnswer[] {
    return nodes.filter(({ state }) => state !== "offline").flatMap(({ name }) => {
      const reports = this.#reports.get(name) ?? {};
      const answer = Object.hasOwn(reports, group) ? reports[group]!.answer : undefined;
      return answer?.epoch === epoch ? [answer] : [];
    });
  }

  #newestAnswers(group: string): Reference | undefined {
    const [newest] = [...this.#records.keys()].flatMap((node) => {
      const { epoch, answers, refused = false, warmUp = 0 } = this.#valid(node, group) ?? {};
      if (epoch === undefined || answers === undefined) return [];
      return [{ node, epoch, answers, refused, warmUp }];
    }).sort((one, other) => other.epoch - one.epoch);
    return newest;
  }

  #evidenceOf(node: string, group: string): NodeEvidence | undefined {
    if (!this.#records.get(node)?.has(group)) return undefined;
    const { at, epoch, refused, healthPassed, mismatch } = this.#valid(node, group) ?? {};
    // A refusal proves nothing once another node has shown that the service can give a normal answer.
    const isOutdone = refused && this.#newestAnswers(group)?.refused === false;
    // The time is null if a peer has sent one that is out of range.
    const time = at === undefined || isOutdone ? null : new Date(at).toJSON();
    return {
      node,
      ...(time && { at: time }),
      ...(epoch !== undefined && { epoch }),
      ...(time && healthPassed !== undefined && { healthPassed }),
      ...(mismatch && { mismatch }),
    };
  }

  #isCandidate(node: string, group: string): boolean {
    return this.#subjects.get(group)?.settings.candidates.includes(node) ?? false;
  }

  #valid(node: string, group: string): ServiceRecord | undefined {
    const record = this.#records.get(node)?.get(group);
    return record?.digest === this.#subjects.get(group)?.digest ? record : undefined;
  }

  /** Returns whether more than the time has changed. */
  #put(node: string, record: ServiceRecord): boolean {
    const records = this.#records.get(node) ?? new Map<string, ServiceRecord>();
    const old = records.get(record.group);
    this.#records.set(node, records.set(record.group, record));
    if (old === record || old !== undefined && essenceOf(old) === essenceOf(record)) return false;
    this.version++;
    return true;
  }
}

/**
 * The time of `one`, if it is later than that of `other` in the same epoch. A record without a time has
 * been erased, and a time in the future comes from a clock that may have been corrected since.
 */
function laterTime(
  one: ServiceRecord | undefined,
  other: ServiceRecord,
  wall: number,
): number | undefined {
  if (one?.at === undefined || other.at === undefined || other.epoch === undefined) {
    return undefined;
  }
  const isSameRun = one.digest === other.digest && one.epoch === other.epoch;
  return isSameRun && other.at < one.at && one.at <= wall ? one.at : undefined;
}

function essenceOf({ digest, at, epoch, answers, healthPassed, mismatch }: ServiceRecord): string {
  return JSON.stringify([digest, at === undefined, epoch, answers, healthPassed, mismatch]);
}

/** Identifies the settings of a group whose change ends its evidence. */
export function evidenceDigest({ resources, endpoint }: GroupConfig): string {
  return createHash("sha256").update(canonical({ resources, endpoint })).digest("hex").slice(0, 8);
}
