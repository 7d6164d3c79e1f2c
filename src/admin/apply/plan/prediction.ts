/**
 * Predicts the facts after a stage, so that the whole plan can be read in advance. Each stage is
 * planned again from the real facts before it is carried out.
 */
import { resolve } from "node:path";
import type { StatusDocument } from "../../../status/types.ts";
import type { HostFacts, ReplicaFacts, Survey } from "../facts.ts";
import type { Stage } from "./stages.ts";
import { isStoppedByOperator } from "../../../status/health/survey.ts";

/** A stage, and the facts from which it was planned. */
interface Done {
  readonly stage: Stage;
  readonly survey: Survey;
}

/** The facts after the switchovers that precede a stage. */
export function afterMoves(survey: Survey, { moves, fills }: Stage): Survey {
  const moved = (status: StatusDocument) => ({
    ...status,
    volumes: status.volumes.map((volume) =>
      fills?.node === status.node && fills.volumes.includes(volume.name)
        ? { ...volume, clients: 0 }
        : volume
    ),
    groups: status.groups.map((group) => ({
      ...group,
      owner: moves.find((each) => each.group === group.name)?.to ?? group.owner,
    })),
  });
  return {
    ...survey,
    hosts: survey.hosts.map((it) => ({ ...it, status: it.status && moved(it.status) })),
  };
}

/** The facts after a whole stage. */
export function afterStage(survey: Survey, done: Done): Survey {
  return {
    ...survey,
    hosts: afterMoves(survey, done.stage).hosts.map((it) => hostAfter(it, done)),
  };
}

function hostAfter(host: HostFacts, { stage, survey }: Done): HostFacts {
  const { target: { config, text }, fills } = stage;
  const before = survey.hosts.find(({ node }) => node === host.node)!;
  const filled = (replica: ReplicaFacts): ReplicaFacts => {
    if (fills?.node !== host.node || !fills.volumes.includes(replica.volume)) return replica;
    // A blank disk may suit this stage, and still be too small for a later one.
    const exists = before.replicas.some((it) =>
      it.volume === replica.volume && it.disk.holds === "replica"
    );
    if (replica.disk.holds === "unusable" && !exists) return replica;
    const { size } = config.volumes.find(({ name }) => name === replica.volume)!;
    return { ...replica, disk: { holds: "replica", use: "served", size, isBlank: false } };
  };
  return {
    ...host,
    status: host.status && statusAfter(host.status, stage),
    texts: [text, ...host.texts],
    revisions: [{
      ...host.revisions![0]!,
      hash: config.hash,
      text,
      isApplied: true,
      goal: text,
      files: [],
    }, ...host.revisions!],
    history: [config.hash, ...host.history],
    pending: null,
    files: [
      ...new Set([...host.files.filter((it) => !before.files.includes(it)), resolve(config.file)]),
    ],
    replicas: host.replicas.map(filled),
    needsGates: !before.needsGates && host.needsGates === true,
  };
}

function statusAfter(
  status: StatusDocument,
  { target: { config }, fills, stops = [] }: Stage,
): StatusDocument {
  return {
    ...status,
    config: { ...status.config!, running: config.hash, pushed: config.hash, file: null },
    groups: [
      ...status.groups.filter(({ name }) => !stops.includes(name)),
      ...stops.map((name) => ({ ...status.groups.find(isStoppedByOperator)!, name })),
    ],
    volumes: status.volumes.map((volume) =>
      fills?.volumes.includes(volume.name)
        ? { ...volume, upToDate: [...new Set([...volume.upToDate, fills.node])] }
        : volume
    ),
  };
}
