/**
 * Describes the cluster as a plan would leave it, in the form that the forecast reads. Whatever the
 * agents report now still applies, unless the plan removes its cause or changes what was measured.
 */
import { resolve } from "node:path";
import { isInstance, writtenName } from "../../../config/constraints/instances.ts";
import { canonical } from "../../../config/syntax/canonical.ts";
import type { Config, GroupConfig, NodeConfig, VolumeConfig } from "../../../config/types.ts";
import { findingsOf } from "../../../status/health/findings.ts";
import type { Excuse, ObjectionCode } from "../../../status/health/objections.ts";
import { pushedGroups } from "../../../status/health/pushed_groups.ts";
import { Survey } from "../../../status/health/survey.ts";
import { afterResyncs } from "../../../status/lagging_replicas.ts";
import type { NodeStatus, StatusDocument, VolumeStatus } from "../../../status/types.ts";
import { type Step, STEP_KINDS } from "../steps.ts";
import type { Situation } from "./situation.ts";

/** The run starts every agent, and gives all of them the same configuration. */
const ENDED_BY_THE_RUN: readonly ObjectionCode[] = [
  "unreachable",
  "unreported",
  "stopping",
  "joining",
  "conflict",
  "unconfigured",
];

const addressesOf = ({ resources }: GroupConfig) =>
  resources.filter(({ kind }) => kind === "ip" || kind === "external");

/** The settings for which an objection was measured. It is outdated if the edit changes them. */
const MEASURED_FOR: Partial<Record<ObjectionCode, (group: GroupConfig) => unknown>> = {
  disconnected: (group) => [addressesOf(group), group.onNetworkLoss ?? null],
  unpinged: (group) => [addressesOf(group), group.ping],
  unready: ({ resources }) => resources,
  difference: ({ resources, compare = [], compareExcept = [] }) => [
    resources,
    compare,
    compareExcept,
  ],
  unpromotable: ({ checks = [] }) => checks,
  memory: ({ resources }) => resources,
};

/** The objections to a node that its files cause, which a step may create or replace. */
const OF_FILES: readonly ObjectionCode[] = ["unready", "difference", "memory"];

/** The objections that do not count for the outlook of these steps. */
export function excusedBy(situation: Situation, steps: readonly Step[]): Excuse {
  const { config, running, activeGroups } = situation;
  return (code, node, name) => {
    const settingsOf = MEASURED_FOR[code];
    if (settingsOf === undefined) return false;
    // The cluster stops no group for such an objection, so it cannot be a reason to refuse a repair.
    if (activeGroups.some((group) => group.name === name && group.owner === node)) return true;
    const before = running?.groups.find((group) => group.name === name);
    const after = config.groups.find((group) => group.name === name)!;
    if (before === undefined) return true;
    if (canonical(settingsOf(before)) !== canonical(settingsOf(after))) return true;
    return OF_FILES.includes(code) &&
      steps.some((step) => step.node === node && changesFiles(config, step));
  };
}

/** The configuration file itself is no prerequisite of a group. */
function changesFiles(config: Config, step: Step): boolean {
  if (step.action === "copy") return step.files.some((path) => path !== resolve(config.file));
  return STEP_KINDS[step.action] === "preparation";
}

/** The status after these steps and their resyncs. The groups are still on their present nodes. */
export function plannedStatus(situation: Situation, steps: readonly Step[]): StatusDocument {
  const { config, status, skipped } = situation;
  const { solo } = skipped.length > 0 ? status?.quorum ?? {} : {};
  const present: StatusDocument = {
    cluster: config.cluster.name,
    // No node reports this document, so the findings of every node are listed explicitly.
    node: "",
    quorum: {
      have: true,
      mode: config.cluster.quorum,
      votes: config.nodes.length - skipped.length,
      expected: config.nodes.length,
      ...(solo !== undefined && { solo }),
    },
    nodes: config.nodes.map((node) => plannedNode(situation, node)),
    volumes: config.volumes.map((volume) => plannedVolume(situation, steps, volume)),
    groups: (status?.groups ?? []).map((group) => ({
      ...group,
      candidates: (group.candidates ?? []).filter(({ objection }) =>
        // The run lifts the bans of a group that is down.
        objection?.code === "banned"
          ? group.state === "running"
          : !ENDED_BY_THE_RUN.some((code) => code === objection?.code)
      ),
    })),
    comparison: status?.comparison ?? [],
  };
  const groups = pushedGroups(present, config).map((group, index) => {
    const { name, resources, requiresFence } = config.groups[index]!;
    const { requiresFence: _before, ...rest } = group;
    return {
      ...rest,
      resources: resources.map(({ id, kind }) => ({ id, kind, state: "running" as const })),
      ...(requiresFence && { requiresFence }),
      ...(isInstance(name) && { instanceOf: writtenName(name) }),
    };
  });
  return { ...present, groups };
}

function plannedNode(situation: Situation, { name, links, witness }: NodeConfig): NodeStatus {
  const { config, running, status, skipped, hosts, survey } = situation;
  const { stopping: _stopping, findings = [], ...present } =
    status?.nodes.find((node) => node.name === name) ?? {};
  const own = status?.node === name ? findingsOf(status) : findings;
  // The reports about links and fence devices concern the present nodes, as far as their agents run.
  const areCurrent = running !== undefined && hosts.every((host) => host.status !== null) &&
    canonical([running.nodes, running.cluster]) === canonical([config.nodes, config.cluster]);
  const tried = (survey.checks ?? []).filter(({ node }) => node === name)
    .map(({ check, failure }) => [check, failure === null]);
  const isInStandby = "state" in present && present.state === "standby";
  return {
    ...present,
    name,
    role: witness ? "witness" : "node",
    state: skipped.includes(name) ? "offline" : isInStandby ? "standby" : "online",
    voter: true,
    links: links.map((_, index) => ({ address: `link ${index}`, up: true })),
    checks: { ..."checks" in present && present.checks, ...Object.fromEntries(tried) },
    // The in-sync sets below account for failed disks.
    findings: areCurrent ? own.filter(({ code }) => code !== "disk-failed") : [],
  };
}

/** The replicas that no resync will bring up to date, although the volume has data on a reachable node. */
function stuckReplicas(status: StatusDocument, name: string): string[] {
  const survey = new Survey(afterResyncs(status));
  const volume = survey.document.volumes.find((each) => each.name === name);
  if (!volume?.upToDate.some((node) => survey.isOnline(node))) return [];
  return survey.replicasOf(volume).filter((node) => !volume.upToDate.includes(node));
}

function plannedVolume(
  { status, running, skipped }: Situation,
  steps: readonly Step[],
  volume: VolumeConfig,
): VolumeStatus {
  const { name, replicas } = volume;
  const before = running?.volumes.find((each) => each.name === name);
  const isUnchanged = before !== undefined && canonical(before) === canonical(volume);
  const stuck = status?.quorum.have && isUnchanged ? stuckReplicas(status, name) : [];
  // An agent opens its replicas again when it starts.
  const isOpenedAgain = (node: string) =>
    steps.some((step) =>
      step.node === node &&
      (step.action === "start-agent" || step.action === "restart-agent" ||
        "disk" in step && step.volume === name)
    );
  const upToDate = replicas.map(({ node }) => node).filter((node) =>
    !skipped.includes(node) && (!stuck.includes(node) || isOpenedAgain(node))
  );
  const link = { connection: "Connected", peers: [], generation: "" } as const;
  return { name, role: "Unknown", disk: "UpToDate", upToDate, ...link };
}
