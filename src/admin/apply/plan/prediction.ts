/**
 * Predicts the facts after a stage, so that the whole plan can be read in advance. Each stage is
 * planned again from the real facts before it is carried out.
 */
import { resolve } from "node:path";
import type { StatusDocument } from "../../../status/types.ts";
import type { HostFacts, ReplicaFacts, Survey } from "../facts.ts";
import type { Stage } from "./stage.ts";
import { isStoppedByOperator } from "../../../status/health/survey.ts";

/** A stage, and the facts from which it was planned. */
interface Done {
  readonly stage: Stage;
  readonly survey: Survey;
}

const isFilled = ({ fills = [] }: Stage, node: string, volume: string) =>
  fills.some((each) => each.node === node && each.volume === volume);

/** The facts after the file systems of a stage have been created. */
export function afterFormats(survey: Survey, { formats = [], target }: Stage): Survey {
  const formatted = (node: string, replica: ReplicaFacts): ReplicaFacts => {
    const step = formats.find((it) =>
      it.node === node && "disk" in it && it.volume === replica.volume
    );
    if (step === undefined) return replica;
    const { size } = target.config.volumes.find(({ name }) => name === replica.volume)!;
    const isBlank = step.action === "unformat";
    return {
      ...replica,
      disk: { holds: "replica", use: isBlank ? "untouched" : "formatted", size, isBlank },
    };
  };
  const hosts = survey.hosts.map((host) => ({
    ...host,
    replicas: host.replicas.map((replica) => formatted(host.node, replica)),
  }));
  return { ...survey, hosts };
}

/** The facts after the switchovers that precede a stage. */
export function afterMoves(survey: Survey, stage: Stage): Survey {
  const moved = (status: StatusDocument) => ({
    ...status,
    volumes: status.volumes.map((volume) =>
      isFilled(stage, status.node, volume.name) ? { ...volume, clients: 0 } : volume
    ),
    groups: status.groups.map((group) => ({
      ...group,
      owner: stage.moves.find((each) => each.group === group.name)?.to ?? group.owner,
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
  const { config, text } = stage.target;
  const before = survey.hosts.find(({ node }) => node === host.node)!;
  const filled = (replica: ReplicaFacts): ReplicaFacts => {
    if (!isFilled(stage, host.node, replica.volume)) return replica;
    // A blank disk may suit this stage, and still be too small for a later one.
    const exists = before.replicas.some((it) =>
      it.volume === replica.volume && it.disk.holds === "replica"
    );
    if (replica.disk.holds === "unusable" && !exists) return replica;
    const { size } = config.volumes.find(({ name }) => name === replica.volume)!;
    const needsStore = replica.needsStore &&
      !before.replicas.some((it) => it.volume === replica.volume && it.needsStore);
    return {
      ...replica,
      needsStore,
      disk: { holds: "replica", use: "served", size, isBlank: false },
    };
  };
  return {
    ...host,
    status: host.status && statusAfter(host.status, stage),
    texts: [text, ...host.texts],
    revisions: [{
      ...host.revisions[0]!,
      hash: config.hash,
      text,
      isApplied: true,
      goal: text,
      files: [],
    }, ...host.revisions],
    history: [config.hash, ...host.history],
    pending: null,
    files: [
      ...new Set([...host.files.filter((it) => !before.files.includes(it)), resolve(config.file)]),
    ],
    replicas: host.replicas.map(filled),
    preparation: before.preparation ? undefined : host.preparation,
    needsGates: !before.needsGates && host.needsGates,
  };
}

function statusAfter(
  status: StatusDocument,
  { target: { config }, fills = [], stops = [] }: Stage,
): StatusDocument {
  const temporary = config.groups.filter(({ name }) =>
    fills.length > 0 && status.groups.every((each) => each.name !== name)
  ).map(({ name, prefer, resources }) => ({
    ...status.groups[0]!,
    name,
    owner: prefer[0]!,
    state: "running" as const,
    resources: resources.map(({ id, kind }) => ({ id, kind, state: "running" as const })),
  }));
  return {
    ...status,
    config: { ...status.config!, running: config.hash, pushed: config.hash, file: null },
    groups: [
      ...status.groups.filter(({ name }) => !stops.includes(name)),
      ...stops.map((name) => ({ ...status.groups.find(isStoppedByOperator)!, name })),
      ...temporary,
    ],
    volumes: status.volumes.map((volume) => {
      const filled = fills.filter((each) => each.volume === volume.name).map(({ node }) => node);
      return { ...volume, upToDate: [...new Set([...volume.upToDate, ...filled])] };
    }),
  };
}
