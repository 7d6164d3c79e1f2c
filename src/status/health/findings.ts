/**
 * Findings are the conditions that only the affected node can see, such as a full state directory.
 * Each node sends its findings in its heartbeats, and every node builds the same problems from them.
 *
 * @module
 */
import { causeLines, OUTPUT_LIMITS } from "../../base/cause_lines.ts";
import type { Cause } from "../../base/causes.ts";
import type { Finding } from "../../protocol/config_hints.ts";
import { degradedPathText, slowDiskText } from "../../protocol/slow_parts.ts";
import { count, formatBytes } from "../../base/format.ts";
import type { GroupStatus, LinkStatus, StatusDocument, VolumeStatus } from "../types.ts";
import { type Code, hasTrait } from "../../explanations/problem_codes.ts";
import { RECONNECTIONS, REPEATED } from "./crashes.ts";
import { restartKind } from "../../config/changes/restart_kind.ts";
import { rehearsalFindings } from "./rehearsal_findings.ts";

/** The most findings in one heartbeat, which must not become too long for a serial link. */
export const MAX_SENT = 12;
const DETAIL_CHARACTERS = { each: 240, all: 720 } as const;

function found(code: Code, name: string, detail = ""): Finding {
  return { code, name, detail };
}

function caused(code: Code, name: string, detail: string, cause: Cause = "unknown"): Finding {
  return { code, name, detail, cause };
}

function valued(
  code: Code,
  name: string,
  values: readonly string[],
  detail = values.join(" "),
): Finding {
  return { code, name, detail, values };
}

/** Returns the findings of the reporting node, the most important first. */
export function findingsOf(document: StatusDocument): Finding[] {
  const { stateFault, watchdog, groups, volumes } = document;
  return [
    ...volumes.flatMap(diskFindings),
    ...volumes.flatMap(({ name, store }) =>
      store?.rollback === undefined ? [] : [valued("rollback-unfinished", name, [store.rollback])]
    ),
    ...groups.flatMap((group) => groupFindings(group, document.node)),
    ...(stateFault ? [caused("state-directory", "", stateFault.text, stateFault.cause)] : []),
    ...(watchdog?.state === "resetting" ? [found("watchdog-resetting", "")] : []),
    // A required watchdog that fails makes the node unfit, which the heartbeat already reports.
    ...(watchdog?.state === "failed" && !watchdog.required
      ? [found("watchdog-failed", "", watchdog.problem ?? "")]
      : []),
    ...volumes.flatMap((volume) => attachmentFindings(volume, document.node)),
    ...fenceFindings(document),
    ...linkFindings(document),
    ...configFindings(document),
    ...volumes.flatMap(({ name, exportProblem }) =>
      exportProblem ? [found("export-unusable", name, exportProblem)] : []
    ),
    ...volumes.flatMap(replicationFindings),
    ...volumes.flatMap(snapshotFindings),
    ...volumes.flatMap(backupFindings),
    ...volumes.flatMap(upkeepFindings),
    ...volumes.flatMap((volume) => speedFindings(volume, document.node)),
    ...crashFindings(document),
    ...(document.connections?.failures ?? [])
      .map(({ step, reason }) => found("connections-unhandled", step, reason)),
    // The output of a hook may be secret, so it is not sent.
    ...(document.hooks ?? []).filter(({ failure }) => failure !== null)
      .map(({ name, event }) => found("hook-failed", name, event)),
    ...groups.flatMap(unreplicatedFindings),
    ...groups.flatMap(({ name, hiddenFiles, hiddenMail, missingGates, searchFailure }) => [
      ...hiddenFiles
        ? [{
          ...found("hidden-files", name, hiddenFiles.join("; ")),
          ...hiddenMail && { values: hiddenMail },
        }]
        : [],
      ...missingGates ? [found("gate-missing", name, missingGates.join(", "))] : [],
      ...searchFailure ? [found("stray-search-failed", name, searchFailure)] : [],
    ]),
    ...document.host?.findings ?? [],
    ...rehearsalFindings(document),
    ...(volumes.some(({ slowEncryption }) => slowEncryption) ? [found("encryption-slow", "")] : []),
  ];
}

/** Shortens findings so that they fit into a heartbeat. */
export function forHeartbeat(findings: readonly Finding[]): Finding[] {
  // Outages get priority for only half of the slots, to leave room for causes such as a failed
  // disk.
  const outages = findings.filter(({ code }) => hasTrait(code, "outage")).slice(0, MAX_SENT / 2);
  const sent = [...new Set([...outages, ...findings])].slice(0, MAX_SENT);
  const texts = sent.filter(({ detail }) => detail.length > 40).length;
  const room = Math.min(DETAIL_CHARACTERS.each, Math.floor(DETAIL_CHARACTERS.all / texts));
  let left: number = OUTPUT_LIMITS.characters;
  return sent.map((each) => {
    const output = each.output && causeLines(each.output, left);
    left -= output?.join("").length ?? 0;
    // A receiver rejects a whole heartbeat for one text that is too long.
    const values = each.values?.map((value) => value.slice(0, DETAIL_CHARACTERS.each));
    return {
      ...each,
      detail: each.detail.length <= room ? each.detail : `${each.detail.slice(0, room - 1)}…`,
      ...(values && { values }),
      ...(output && { output }),
    };
  });
}

function diskFindings(volume: VolumeStatus): Finding[] {
  const { name, failure, fileLost, full, unresponsive, split, discard } = volume;
  const blocks = split?.blocks == null ? "all blocks" : `up to ${count(split.blocks, "block")}`;
  return [
    ...(failure === undefined ? [] : [caused("disk-failed", name, failure, volume.failureCause)]),
    ...(volume.wrongDisk ? [{ code: WRONG_DISK, name, detail: "" }] : []),
    ...(fileLost === undefined
      ? []
      : [caused("disk-file-lost", name, fileLost, volume.fileLostCause)]),
    ...damageFindings(volume),
    ...(full ? [found("disk-full", name)] : []),
    ...(unresponsive ? [found("disk-unresponsive", name)] : []),
    ...(split === undefined ? [] : [
      discard
        ? caused("split-brain", name, "discarded", "discarded")
        : caused("split-brain", name, `${blocks} may differ (${split.reason})`),
    ]),
  ];
}

/** A difference has values if the damage list holds it. Otherwise it consists of dirty blocks. */
function damageFindings({ name, differs, integrity }: VolumeStatus): Finding[] {
  const { lost = [], disputed = [], unlisted, mismatched = [] } = integrity ?? {};
  const difference = disputed.length > 0 || unlisted
    ? valued("replicas-differ", name, [String(disputed[0] ?? "")], "")
    : found("replicas-differ", name);
  const blocks = [lost.length, ...lost.slice(0, 3)].map(String);
  return [
    ...(lost.length > 0 ? [valued("data-lost", name, blocks)] : []),
    ...(mismatched.length > 0 ? [valued("checksum-mismatch", name, [String(mismatched[0])])] : []),
    ...(differs ? [difference] : []),
  ];
}

function upkeepFindings({ name, integrity }: VolumeStatus): Finding[] {
  const { failing, overdue, readErrors, corruptBlocks, repairedBlocks } = integrity ?? {};
  const counts = [readErrors, corruptBlocks, repairedBlocks].map(String);
  return [
    ...(failing ? [valued("disk-errors", name, counts)] : []),
    ...(overdue ? [found("scrub-overdue", name)] : []),
  ];
}

/** Accompanies the finding `disk-failed` if the disk was refused. It is not a problem of its own. */
export const WRONG_DISK = "wrong-disk";

function replicationFindings(volume: VolumeStatus): Finding[] {
  const { name, frozen, standAlone, split, growth, peers, connection } = volume;
  const findings = frozen ? [found("volume-frozen", name)] : [];
  if (standAlone !== undefined && split === undefined) {
    findings.push(found("replication-stopped", name, standAlone));
  }
  if (growth !== undefined && growth.problem !== null) {
    const detail = `${formatBytes(growth.size)} yet: ${growth.problem}`;
    findings.push(found("volume-cannot-grow", name, detail));
  }
  const cause = volume.role === "Primary" ? "dial-failed" : "unknown";
  for (const { why, path, resync } of peers) {
    if (why !== undefined) findings.push(caused("replication-down", name, why, cause));
    if (path !== undefined) findings.push(found("replication-mtu", name, path));
    if (resync !== undefined || connection.startsWith("Sync")) {
      findings.push(valued("resync-running", name, [String(resync?.doneBytes ?? "")]));
    }
  }
  return findings;
}

function speedFindings(volume: VolumeStatus, self: string): Finding[] {
  const { name, slowDisk, degradedPaths = [] } = volume;
  return [
    ...(slowDisk ? [found("disk-slow", name, slowDiskText(self, slowDisk))] : []),
    ...degradedPaths.map((path) => {
      const values = [path.peer, path.address, path.inUse ? "used" : "left"];
      return valued(`replication-${path.fault}`, name, values, degradedPathText(path));
    }),
  ];
}

function attachmentFindings({ name, shared }: VolumeStatus, self: string): Finding[] {
  if (shared?.blocked) return [found("primary-blocked", name)];
  return (shared?.attachments ?? []).flatMap(({ node, state }) => {
    if (state === "unresponsive") return [valued("attachment-unresponsive", name, [node])];
    return node === self && state === "connecting" ? [found("attachment-disconnected", name)] : [];
  });
}

function snapshotFindings({ name, store, disk }: VolumeStatus): Finding[] {
  if (store === undefined || disk === "Diskless") return [];
  const { failure, usedBytes, sizeBytes, lastDrop } = store;
  if (failure !== undefined) {
    return [caused("snapshot-store-failed", name, failure, store.failureCause)];
  }
  return [
    ...(usedBytes > 0.8 * sizeBytes ? [found("snapshot-store-filling", name)] : []),
    ...(lastDrop === undefined ? [] : [found("snapshot-lost", name, lastDrop)]),
  ];
}

/** The cause of a failure is left out, because it quotes the configured location. */
function backupFindings(volume: VolumeStatus): Finding[] {
  const { name, backup, offsite, restoreTest, copyProblems = [] } = volume;
  const { failure, overdue, damaged = [] } = backup ?? {};
  return [
    ...(failure === undefined ? [] : [found("backup-failed", name)]),
    ...(overdue ? [found("backup-overdue", name)] : []),
    ...(damaged.length === 0 ? [] : [found("backup-damaged", name, damaged.join(", "))]),
    ...(offsite?.failure === undefined ? [] : [found("offsite-failed", name)]),
    ...copyProblems.map((code) => found(code, name)),
    ...(offsite?.overdue ? [found("offsite-overdue", name)] : []),
    ...(restoreTest?.failure === undefined ? [] : [found("restore-test-failed", name)]),
    ...(restoreTest?.overdue ? [found("restore-test-overdue", name)] : []),
  ];
}

function groupFindings(group: GroupStatus, node: string): Finding[] {
  const { name, state, owner, resources, strays = [] } = group;
  return [
    ...(state === "frozen" && owner === node ? [found("group-frozen", name)] : []),
    ...strays.map((stray) => found("stray-copy", name, stray)),
    ...(owner === node ? interruption(group) : []),
    ...resources.flatMap(({ id, state }) =>
      state === "failed" || state === "unclean"
        ? [{
          ...valued("resource-failed", name, [id], `${state} ${id}`),
          ...(state === "unclean" && { cause: "unclean-stop" } as const),
        }]
        : []
    ),
    ...resources.flatMap(({ id, misdirected, unconfirmed }) => [
      ...(misdirected ? [found("address-misdirected", name, `${id}: ${misdirected}`)] : []),
      ...(unconfirmed ? [found("address-unconfirmed", name, `${id}: ${unconfirmed}`)] : []),
    ]),
    ...resources.flatMap(({ id, risk, riskCause }) =>
      risk === undefined
        ? []
        : [{ ...caused("guest-data-at-risk", name, `${id}: ${risk}`, riskCause), values: [id] }]
    ),
    ...resources.flatMap(({ id, blocked }) =>
      blocked === undefined ? [] : [found("locks-blocked", name, `${id}: ${blocked}`)]
    ),
    ...resources.flatMap(({ flushFailure, unflushed }) => [
      ...(flushFailure ? [found("flush-failed", name, flushFailure)] : []),
      ...(unflushed ? [found("flush-behind", name, unflushed)] : []),
    ]),
    ...resources.flatMap(({ id, doubt }) =>
      doubt === undefined ? [] : [found("resource-unknown", name, `${id}: ${doubt}`)]
    ),
  ];
}

/**
 * Reports a group whose resources are not all running. Other nodes cannot see that, because they
 * know only that the lease is being renewed.
 */
function interruption({ name, state, resources }: GroupStatus): Finding[] {
  if (state !== "running" && state !== "stopping") return [];
  const down = resources.filter(({ state }) => state !== "running");
  const busy = down.find(({ state }) => state !== "stopped") ?? down[0];
  const changing = resources.find(({ transition }) => transition !== undefined);
  const job = changing === undefined ? "" : `${changing.id}: ${changing.transition}`;
  const step = busy === undefined ? job : `${busy.id} is ${busy.state}`;
  if (state === "stopping") return [found("group-in-transition", name, step)];
  const failed = resources.find(({ failure }) => failure !== undefined) ??
    down.find(({ state }) => state === "failed" || state === "unclean");
  if (failed === undefined) return step ? [found("group-in-transition", name, step)] : [];
  const now = busy?.state === "starting" || busy?.state === "stopping" ? `. Now ${step}` : "";
  const cause = failed.failure === undefined ? "" : ` (${failed.failure})`;
  const finding = found("group-interrupted", name, `${failed.id} has failed${cause}${now}`);
  return [{ ...finding, ...(failed.output && { output: failed.output }) }];
}

function unreplicatedFindings({ name, resources }: GroupStatus): Finding[] {
  const parts = resources.flatMap(({ id, unreplicated }) =>
    unreplicated === undefined ? [] : [`the ${unreplicated} of ${id}`]
  );
  return parts.length === 0 ? [] : [found("guest-state-local", name, parts.join(", and "))];
}

function crashFindings({ crashes = 0, groups, volumes }: StatusDocument): Finding[] {
  return [
    ...(crashes < REPEATED.crashes ? [] : [found("agent-unstable", "", String(crashes))]),
    ...volumes.filter(({ reconnections = 0 }) => reconnections >= RECONNECTIONS.count)
      .map(({ name, reconnections }) => found("device-unstable", name, String(reconnections))),
    ...groups.flatMap(({ name, resources }) =>
      resources.filter(({ recentRestarts = 0 }) => recentRestarts >= REPEATED.crashes)
        .map(({ id, recentRestarts }) =>
          valued("resource-unstable", name, [id, String(recentRestarts)], `${recentRestarts} ${id}`)
        )
    ),
  ];
}

/** A fence finding is named by the node that the device controls. */
function fenceFindings({ fenceDevices = [] }: StatusDocument): Finding[] {
  return [...Map.groupBy(fenceDevices, ({ node }) => node)].flatMap(([node, devices]) => {
    const failed = devices.filter(({ state }) => state === "failed");
    const isLost = devices.every(({ method }) => failed.some((each) => each.method === method));
    const code = isLost ? "fence-unavailable" : "fence-device-failed";
    const wrong = devices.find(({ state }) => state === "wrong");
    return [
      ...(wrong === undefined ? [] : [found("fence-device-wrong", node, wrong.device)]),
      ...(failed.length === 0
        ? []
        : [found(code, node, failed.map(({ detail }) => detail).join("; "))]),
    ];
  });
}

/** A link is named by its position in `links`. The values are the nodes that it does not reach. */
function linkFindings({ node, nodes }: StatusDocument): Finding[] {
  const own = nodes.find(({ name }) => name === node)?.links ?? [];
  const peers = nodes.filter(({ name }) => name !== node);
  return own.flatMap(({ up }, index) => {
    const links = peers.flatMap(({ name, links }) =>
      links[index] ? [{ name, ...links[index] }] : []
    );
    const down = links.filter((link) => !up || !link.up).map(({ name }) => name);
    const narrow = links.filter((link) => link.narrow).map(({ name }) => name);
    // A healthy serial link skips the heartbeats that are due while its line is busy.
    const lossy = links.flatMap(({ name, address, frequentLoss }) =>
      frequentLoss === undefined || address.startsWith("serial:")
        ? []
        : [[name, String(Math.round(100 * frequentLoss))]]
    );
    const losses = lossy.map((pair) => pair.join("=")).join(" ");
    return [
      ...(down.length > 0 ? [valued("link-down", String(index), down)] : []),
      ...(lossy.length > 0 ? [valued("link-lossy", String(index), lossy.flat(), losses)] : []),
      ...(narrow.length > 0 ? [valued("link-mtu", String(index), narrow)] : []),
      ...links.flatMap((link) => pathFindings(String(index), link)),
    ];
  });
}

/** The advised `deadtime` is in seconds, and has a reserve. See `path_problems.ts`. */
function pathFindings(index: string, link: LinkStatus & { readonly name: string }): Finding[] {
  const { name, needsDeadtimeMs: needed, through } = link;
  return [
    ...(needed ? [valued("link-slow", index, [name, String(Math.ceil(2 * needed / 1000))])] : []),
    ...(through
      ? [
        valued(
          "link-dependent",
          index,
          [name, through.group ?? "", through.address, through.node ?? ""],
        ),
      ]
      : []),
  ];
}

/** Heartbeats may be unencrypted, and problems leave the node, so no configured value is quoted. */
function configFindings({ config, quorum }: StatusDocument): Finding[] {
  if (config === undefined) return [];
  const { problem, file, pushed, changes: { live, restart, refused } } = config;
  if (problem !== null) {
    return [found("config-invalid", "", problem.replace(/(:\d+:\d+): .*$/s, "$1"))];
  }
  if (file === null) return [];
  if (file !== pushed) return [found("config-not-applied", "", refused[0]?.brief)];
  if (config.waitsFor) return [found("push-waiting", "", config.waitsFor)];
  const [first] = [...refused, ...restart];
  const kind = refused.length > 0 ? "switchover" : restartKind(quorum.mode, [...restart, ...live]);
  return first === undefined ? [] : [found("restart-required", kind, first.brief)];
}
