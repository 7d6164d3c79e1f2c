/**
 * The fields of the status document that the status port may reveal. Any other field stays on the unix
 * socket, so a new field is private until it is added here. A field that can hold a password or the
 * text of a program belongs in `REDUCED_FIELDS`, unless `public_groups.ts` has reduced it.
 */
import type { Finding } from "../../protocol/config_hints.ts";
import type { ResourceStatus } from "../../resource/runner/runner_types.ts";
import type { Problem } from "../health_types.ts";
import { failureOnly, ownFindingText, ownWords } from "./public_texts.ts";

const FINDING = "code name cause values";
const ACKNOWLEDGEMENT = "problem reason by node at until";
const PROGRESS = "doneBytes totalBytes bytesPerSecond unreadableBytes";
const SNAPSHOT = "id name at kind frozen size rollback period generation apart suspect";
const CHANGE = "kind wasUnset brief section name key";
const GROUP_CHANGE = "group isNew leaves keeps stops restarts starts";

/**
 * For each object, the fields that hold plain values or lists of them. A path ignores the positions in
 * lists, and `*` stands for any key of a map.
 */
export const PUBLIC_FIELDS: Readonly<Record<string, string>> = {
  "": "cluster node version incarnation starting scheduling otherKey " +
    "otherKeyFrom unknownTo stateDirectory acknowledgementsPending crashes " +
    "maintenance unsearched intermediate",
  "rehearsals": "overdue group source failedAt",
  "rehearsals.latest": "id steps",
  "rehearsals.latest.result": "outcome",
  "rehearsals.passed": "at omitted",
  "rehearsals.failure": "outcome",
  "health": "verdict",
  "health.problems": "id code severity since summary consequence planned overdue stops",
  "health.problems.subject": "kind name",
  "health.problems.remedies": "text destroys",
  "health.problems.remedies.steps": "node text command confirms",
  "health.problems.acknowledged": ACKNOWLEDGEMENT,
  "health.failover": "group ready without doubt untested",
  "health.failover.served": "node at onlyStarted",
  "health.failover.stoppedBy": "kind node name",
  "health.failover.rehearsed": "node at omitted",
  "paths": "config key",
  "quorum": "have mode votes expected needed problem solo joint",
  "quorum.missing": "node why",
  "quorum.fence": "node state attempts",
  "nodes": "name state role voter heardAgo sameConfig config unanswered " +
    "voteTime clockOffsetMs stopping opening version confined",
  "nodes.links": "address up narrow received lost loss frequentLoss roundTripMs " +
    "needsDeadtimeMs encrypted source lookupError",
  "nodes.links.through": "group node address",
  "nodes.silence": "stepMs counts longestMs",
  "nodes.reach": "*",
  "nodes.interfaceFaults": "fault name links groups",
  "nodes.checks": "*",
  "nodes.unpromotable": "*",
  "nodes.speaks": "least newest",
  "nodes.findings": FINDING,
  "nodes.memory": "total",
  "nodes.memory.guests": "*",
  "nodes.power": "supply recent",
  "nodes.power.ups": "",
  "nodes.power.ups.*": "error warning",
  "nodes.power.ups.*.reading": "status charge runtime",
  "nodes.power.low": "*",
  "groups": "name missesHangs owner state movedTo epoch requiresFence " +
    "oldFile searching hiddenFiles hiddenMail missingGates " +
    "instanceOf reason unreadyPublic",
  "groups.endpoint": "url address port state observers blind failure measuredMs downMs " +
    "availability outageCount",
  "groups.endpoint.more": "url address port",
  "groups.endpoint.outages": "at downMs ongoing",
  "groups.evidence": "node at epoch healthPassed",
  "groups.evidence.mismatch": "epoch found unanswered reference expected",
  "groups.resources": "id kind state restarts recentRestarts riskCause unreplicated public " +
    "healthPassed",
  "groups.failed": "*",
  "groups.failures": "",
  "groups.failures.*": "count againIn retryIn servedFor lastTurn released code public " +
    "reason cause latest",
  "groups.unready": "*",
  "groups.unreadyCauses": "*",
  "groups.promotion": "volume holders unusable",
  "groups.why": "action to rule text public",
  "groups.why.known": "*",
  "groups.candidates": "node lastResort reaches of penalty against",
  "groups.candidates.objection": "code check",
  "groups.checks": "name weight expect",
  "groups.ties": "placed partners rivals",
  "volumes": "name role disk connection upToDate lastUpToDate generation frozen full " +
    "unresponsive size failure failureCause wrongDisk fileLost " +
    "fileLostCause exportProblem standAlone discard differs copyProblems " +
    "device reconnections clients slowEncryption",
  "volumes.peers": "node disk outOfSyncBytes connection why protection path",
  "volumes.peers.resync": PROGRESS,
  "volumes.peers.verify": PROGRESS,
  "volumes.slowDisk": "disk kind latencyMs peer peerLatencyMs",
  "volumes.degradedPaths": "fault bytesPerSecond otherBytesPerSecond peer address inUse loss",
  "volumes.growth": "size problem",
  "volumes.memory": "bitmap log",
  "volumes.changed": "*",
  "volumes.split": "reason blocks",
  "volumes.split.own": "dirtyBlocks lastWrite primarySince",
  "volumes.split.peer": "dirtyBlocks lastWrite primarySince",
  "volumes.verified": "at differing repaired unread",
  "volumes.integrity": "failing lost disputed unlisted mismatched repairing coveredBytes " +
    "nextScrubAt overdue readErrors corruptBlocks repairedBlocks " +
    "lastErrorAt",
  "volumes.store": "failureCause droppedTotal lastDrop hung usedBytes sizeBytes failure " +
    "rollback sets remembers rollbackFailure lineage ancestry apart",
  "volumes.store.peer": "usedBytes sizeBytes failure rollback sets remembers",
  "volumes.store.peer.snapshots": SNAPSHOT,
  "volumes.store.peer.copied": "backup offsite",
  "volumes.store.peer.copied.memory": "",
  "volumes.store.peer.copied.memory.*": "version accepted",
  "volumes.store.peer.copied.memory.*.seen": "place node id snapshot origin problem",
  "volumes.store.snapshots": SNAPSHOT,
  "volumes.store.copied": "backup offsite",
  "volumes.store.copied.memory": "",
  "volumes.store.copied.memory.*": "version accepted",
  "volumes.store.copied.memory.*.seen": "place node id snapshot origin problem",
  "volumes.store.rollingBack": "doneBytes totalBytes",
  "volumes.store.audit": "period checked differs",
  "volumes.store.audit.doubts": "from to",
  "volumes.backup": "newestAt running overdue damaged",
  "volumes.offsite": "newestAt running overdue damaged",
  "volumes.restoreTest": "passedAt backup running overdue",
  "volumes.shared": "primary blocked",
  "volumes.shared.attachments": "group node epoch state waiting protection reason",
  "volumes.engine": "name why",
  "volumes.io": "",
  "volumes.io.*": "requests errors bytes",
  "volumes.io.*.latency": "",
  "volumes.io.*.latency.*": "count p50 p99 sum histogram",
  "connections": "listed copied",
  "connections.failures": "step",
  "watchdog": "device state timeout required problem",
  "fenceDevices": "node method device state",
  "keys": "*",
  "removedKeys": "node key refused",
  "files": "path",
  "files.hashes": "*",
  "comparison": "group nodes",
  "comparison.differences": "kind name user file minor directory settings",
  "comparison.differences.sides": "node value changed",
  "comparison.gaps": "node reason unsupported",
  "comparison.compared": "paths packages users groups otherAccounts",
  "stateFault": "cause text",
  "host": "intervalMs service",
  "host.findings": FINDING,
  "acknowledgements": ACKNOWLEDGEMENT,
  "failedChannels": "name nodes",
  "hooks": "name event about at",
  "frames": "*",
  "protocol": "inForce least newest",
  "config": "running pushed missed file problem live restart refused leaving " +
    "waitsFor voters",
  "config.changes": "",
  "config.changes.live": CHANGE,
  "config.changes.restart": CHANGE,
  "config.changes.refused": CHANGE,
  "config.changes.groups": GROUP_CHANGE,
  "config.groups": GROUP_CHANGE,
  "failovers": "",
  "failovers.totals": "group kind count arrivals downMs",
  "failovers.recent": "group epoch kind from to downMs at",
};

/** Returns the public part of a field. `holder` is the object that has the field. */
export type Reducer = (value: never, holder: never) => unknown;

const noLines = () => [];
const sentence = (value: unknown) => typeof value === "string" ? ownWords(value) : value;
const quotation = (text: string | null) => text && failureOnly(text);
const FINDING_TEXTS = {
  detail: (text: string, { code }: Finding) => ownFindingText(code, text),
  output: noLines,
};
const REHEARSAL_TEXTS = { reason: quotation, output: noLines };

/**
 * The fields that may quote a program. A `sentence` begins with the agent's own words, whereas a
 * `quotation` may begin with those of the program.
 */
export const REDUCED_FIELDS: Readonly<Record<string, Readonly<Record<string, Reducer>>>> = {
  "rehearsals.latest.result": REHEARSAL_TEXTS,
  "rehearsals.failure": REHEARSAL_TEXTS,
  // `withDetails` derives the others again. The last line of an overdue problem states its limit.
  "health.problems": {
    details: (lines: string[], { overdue }: Problem) => overdue ? lines.slice(-1) : [],
  },
  "health.problems.acknowledged": { cause: noLines },
  "health.failover": { reason: sentence },
  "quorum.fence": { detail: sentence },
  "nodes": { unfit: sentence },
  "nodes.findings": FINDING_TEXTS,
  "groups": {
    strays: (texts: string[]) => texts.map(ownWords),
    searchFailure: quotation,
  },
  "groups.evidence.mismatch": { output: noLines },
  "groups.resources": {
    output: noLines,
    failure: (text: string, resource: ResourceStatus) => resource.public ? text : quotation(text),
    doubt: quotation,
    misdirected: quotation,
    unconfirmed: quotation,
    transition: sentence,
    blocked: sentence,
    unflushed: sentence,
    flushFailure: sentence,
    risk: sentence,
  },
  "groups.failures.*": { output: noLines },
  "volumes.backup": { failure: sentence },
  "volumes.offsite": { failure: sentence },
  "volumes.restoreTest": { failure: sentence },
  "connections.failures": { reason: sentence },
  "fenceDevices": { detail: sentence },
  "host.findings": FINDING_TEXTS,
  "acknowledgements": { cause: noLines },
  "hooks": { failure: quotation },
  "failovers.recent": { cause: sentence, text: sentence },
};
