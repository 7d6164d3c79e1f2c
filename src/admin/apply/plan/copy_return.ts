/**
 * Plans the return of copied data to its origin in a running cluster. The steps follow the return to the
 * previous configuration, which closes the replicas.
 */
import { parseConfig } from "../../../config/parse.ts";
import type { Config } from "../../../config/types.ts";
import type { Pending, Taken, Target } from "../facts.ts";
import { describeStep, type Plan, type Step } from "../steps.ts";
import { abandonedCopies } from "./open_copies.ts";
import { dissolutionSteps, doubtAbout, erasureSteps, giveBackSteps } from "./release.ts";
import { sidesOf, stateOf } from "./sides.ts";
import { groupOfVolume, type Situation } from "./situation.ts";

/** The copies to return. A unit whose disk was adopted stays down, and so the copies stay too. */
export function copiesToReturn(failed: Config, { taken = [] }: Pending): Taken[] {
  const volumes = taken.filter(({ volume }) => volume !== undefined);
  return volumes.every((it) => it.isCopy && groupOfVolume(failed, it.volume!)) ? volumes : [];
}

/** A run that has made its copy a replica, and has neither ended nor been undone completely. */
export interface UnfinishedCopy {
  readonly rejected: Target;
  readonly previous: Target;
  readonly pending: Pending;
}

/**
 * The run that must be undone. An interrupted undo has restored the file, so the next run has the previous
 * configuration. A repeated draft is still the rejected one, which cannot continue without both replicas.
 */
export function runToUndo(situation: Situation): UnfinishedCopy | undefined {
  const { target, config, hosts, skipped, revisions, status, choices } = situation;
  if (skipped.length > 0 || choices.provenance?.undoes !== undefined) return undefined;
  const targetOf = (text: string | null | undefined) => {
    const parsed = text && parseConfig(text, config.file, config.paths).config;
    return parsed ? { config: parsed, text } : undefined;
  };
  // Only the origin knows whether its copy has ended.
  const { pending, keeper } =
    hosts.find(({ node, pending }) =>
      pending?.taken?.some((it) => it.isCopy && it.node === node)
    ) ??
      {};
  const previous = targetOf(pending?.previous);
  if (!pending || previous === undefined) return undefined;
  const rejected = pending.hash === config.hash ? target : situation.known(pending.hash) ??
    targetOf(revisions.find(({ hash }) => hash === pending.hash)?.text);
  const copies = rejected ? copiesToReturn(rejected.config, pending) : [];
  if (rejected === undefined || copies.length === 0) return undefined;
  if (previous.config.hash === config.hash) {
    const isOpen = abandonedCopies(situation).length > 0;
    return isOpen ? { rejected, previous: target, pending } : undefined;
  }
  const isDissolved = rejected === target && keeper &&
    status?.config?.running === previous.config.hash &&
    config.volumes.filter(({ name }) => copies.some((it) => it.volume === name))
      .some((it) => sidesOf(situation, it).some(({ disk }) => disk.holds !== "replica"));
  return isDissolved ? { rejected, previous, pending } : undefined;
}

/** Why the way back to the previous configuration cannot be taken. An undo never writes to a disk. */
export function obstaclesToReturn({ obstacles, steps }: Plan): string[] {
  const onDisk = steps.filter((step) => "disk" in step);
  return [
    ...obstacles,
    ...onDisk.map((step) => `${step.node} would have to ${describeStep(step)}`),
  ];
}

/**
 * Why the origins are not known to have every write.
 *
 * @param situation has the configuration of the failed run
 */
export function doubtsAboutReturn(situation: Situation, copies: readonly Taken[]): string[] {
  return copies.flatMap(({ node, volume: name }) => {
    const volume = situation.config.volumes.find((it) => it.name === name)!;
    const hasServed = sidesOf(situation, volume).some((side) => stateOf(side) === "served");
    return hasServed ? doubtAbout(situation, volume, node) ?? [] : [];
  });
}

/**
 * Gives back the data and the units that the failed run has taken, and that `previous` does not have.
 *
 * @param situation has the configuration of the failed run
 */
export function returnSteps(situation: Situation, pending: Pending, previous: Config): Step[] {
  const { config } = situation;
  const copies = copiesToReturn(config, pending);
  const dissolutions = copies.flatMap(({ node, volume }) => {
    const volumes = config.volumes.filter(({ name }) => name === volume);
    return [false, true].flatMap((isKeeper) =>
      dissolutionSteps(situation, node, volumes, isKeeper)
    );
  });
  const others = (pending.taken ?? []).filter((it) => !copies.includes(it));
  const kept = previous.groups.flatMap(({ resources }) => resources).map(({ id }) => id);
  // A unit whose file system has become a volume stays stopped, because it would not find its data.
  const units = others.some(({ volume }) => volume !== undefined)
    ? []
    : others.filter(({ id }) => !kept.includes(id));
  return [
    ...dissolutions,
    ...giveBackSteps([...units, ...copies]),
    ...erasureSteps(dissolutions, copies),
  ];
}
