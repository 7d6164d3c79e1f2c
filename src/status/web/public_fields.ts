/**
 * The fields of the status document that the status port may reveal. Any other field stays on the unix
 * socket, so a new field is private until it is added here. Add none that can hold a password.
 */

const FINDING = "code name detail cause values output";
const ACKNOWLEDGEMENT = "problem reason by node at until cause";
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
  "rehearsals.latest.result": "outcome reason output",
  "rehearsals.passed": "at omitted",
  "rehearsals.failure": "outcome reason output",
  "health": "verdict",
  "health.problems": "id code severity since summary details consequence planned overdue " +
    "stops",
  "health.problems.subject": "kind name",
  "health.problems.remedies": "text destroys",
  "health.problems.remedies.steps": "node text command confirms",
  "health.problems.acknowledged": ACKNOWLEDGEMENT,
  "health.failover": "group ready reason without doubt untested",
  "health.failover.served": "node at onlyStarted",
  "health.failover.stoppedBy": "kind node name",
  "health.failover.rehearsed": "node at omitted",
  "paths": "config key",
  "quorum": "have mode votes expected needed problem solo joint",
  "quorum.missing": "node why",
  "quorum.fence": "node state attempts detail",
  "nodes": "name state role voter heardAgo sameConfig config unanswered unfit " +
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
  "nodes.power": "supply recent",
  "nodes.power.ups": "",
  "nodes.power.ups.*": "error warning",
  "nodes.power.ups.*.reading": "status charge runtime",
  "nodes.power.low": "*",
  "groups": "name missesHangs owner state movedTo reason epoch requiresFence " +
    "oldFile searching strays hiddenFiles hiddenMail missingGates " +
    "searchFailure instanceOf",
  "groups.endpoint": "url address port state observers blind failure measuredMs downMs " +
    "availability outageCount",
  "groups.endpoint.more": "url address port",
  "groups.endpoint.outages": "at downMs ongoing",
  "groups.evidence": "node at epoch",
  "groups.evidence.mismatch": "epoch found unanswered reference expected output",
  "groups.resources": "id kind state restarts recentRestarts output failure transition doubt " +
    "misdirected unconfirmed blocked unflushed risk riskCause unreplicated",
  "groups.failed": "*",
  "groups.failures": "",
  "groups.failures.*":
    "cause count againIn retryIn servedFor lastTurn released reason latest output code",
  "groups.unready": "*",
  "groups.unreadyCauses": "*",
  "groups.promotion": "volume holders unusable",
  "groups.why": "action to rule text",
  "groups.why.known": "*",
  "groups.candidates": "node against lastResort reaches of penalty",
  "groups.candidates.objection": "code check",
  "groups.checks": "name weight expect",
  "groups.ties": "placed partners rivals",
  "volumes": "name role disk connection upToDate lastUpToDate generation frozen full " +
    "unresponsive size failure failureCause wrongDisk fileLost " +
    "fileLostCause exportProblem standAlone discard differs copyProblems " +
    "device reconnections clients",
  "volumes.peers": "node disk outOfSyncBytes connection why path",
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
  "volumes.backup": "newestAt running overdue damaged failure",
  "volumes.offsite": "newestAt running overdue damaged failure",
  "volumes.restoreTest": "passedAt backup running overdue failure",
  "volumes.shared": "primary blocked",
  "volumes.shared.attachments": "group node epoch state waiting reason",
  "volumes.engine": "name why",
  "volumes.io": "",
  "volumes.io.*": "requests errors bytes",
  "volumes.io.*.latency": "",
  "volumes.io.*.latency.*": "count p50 p99 sum histogram",
  "connections": "listed copied",
  "connections.failures": "step reason",
  "watchdog": "device state timeout required problem",
  "fenceDevices": "node method device state detail",
  "keys": "*",
  "removedKeys": "node key refused",
  "files": "path",
  "files.hashes": "*",
  "comparison": "group nodes",
  "comparison.differences": "kind name user file minor directory",
  "comparison.differences.sides": "node value changed",
  "comparison.gaps": "node reason unsupported",
  "comparison.compared": "paths packages users groups otherAccounts",
  "stateFault": "cause text",
  "host": "intervalMs service",
  "host.findings": FINDING,
  "acknowledgements": ACKNOWLEDGEMENT,
  "failedChannels": "name nodes",
  "hooks": "name event about at failure",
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
  "failovers.recent": "group epoch kind from to cause downMs at text",
};
