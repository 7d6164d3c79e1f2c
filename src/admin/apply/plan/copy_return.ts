/**
 * Plans the return of copied data to its origin in a running cluster. The steps follow the return to the
 * previous configuration, which closes the replicas.
 */
import { parseConfig } from "../../../config/parse.ts";
import type { Config } from "../../../config/types.ts";
import type { Pending, Taken, Target } from "../facts.ts";
import type { Step } from "../steps.ts";
import { abandonedCopies } from "./open_copies.ts";
import { dissolutionSteps, doubtAbout, erasureSteps, giveBackSteps } from "./release.ts";
import { sidesOf, stateOf } from "./sides.ts";
import { groupOfVolume, type Situation } from "./situation.ts";

/** The copies to return. A unit whose disk was adopted stays down, and so the copies stay too. */
export function copiesToReturn(failed: Config, { taken = [] }: Pending): Taken[] {
  const volumes = taken.filter(({ volume }) => volume !== undefined);
  return volumes.every((it) => it.isCopy && groupOfVolume(failed, it.volume!)) ? volumes : [];
}

/**
 * The unfinished run that the configuration takes back, if that run has made its copy a replica. An
 * interrupted undo leaves this state, because it restores the file before it returns the data.
 */
export function runToUndo(situation: Situation): { target: Target; pending: Pending } | undefined {
  const { config, hosts, skipped, revisions } = situation;
  if (skipped.length > 0 || abandonedCopies(situation).length === 0) return undefined;
  const targetOf = (text: string | null | undefined) => {
    const parsed = text && parseConfig(text, config.file, config.paths).config;
    return parsed ? { config: parsed, text } : undefined;
  };
  // Only the origin knows whether its copy has ended.
  const pending = hosts.find(({ openCopies }) => openCopies?.length)?.pending;
  if (!pending || targetOf(pending.previous)?.config.hash !== config.hash) return undefined;
  const target = situation.known(pending.hash) ??
    targetOf(revisions.find(({ hash }) => hash === pending.hash)?.text);
  return target && copiesToReturn(target.config, pending).length > 0
    ? { target, pending }
    : undefined;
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
