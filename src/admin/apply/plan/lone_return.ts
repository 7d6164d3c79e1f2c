/**
 * Plans the return of copied data while other nodes are unreachable. Another replica gets its data only
 * from a Primary on the origin, so a volume that the origin has never served was served nowhere.
 */
import type { Taken } from "../facts.ts";
import type { Step } from "../steps.ts";
import { isKnown, sidesOf, stateOf } from "./sides.ts";
import { groupOfVolume, type Situation, step } from "./situation.ts";

/** What the origins can take back without the other nodes. */
export interface LoneReturn {
  /** The agents of an unfinished setup, which would stop the units again or report its failure. */
  readonly retirements: readonly Step[];
  readonly dissolutions: readonly Step[];
  /** The copies, and the other resources of their groups on the origins. */
  readonly returned: readonly Taken[];
}

/** Returns undefined unless the origins are proven to have every write. */
export function loneReturn(
  situation: Situation,
  taken: readonly Taken[],
  isSetUp: boolean,
): LoneReturn | undefined {
  const { config, statuses, activeGroups } = situation;
  const copies = taken.filter(({ isCopy }) => isCopy);
  if (!copies.every((it) => isOnlyOnOrigin(situation, it))) return undefined;
  const groups = copies.map(({ volume }) => groupOfVolume(config, volume!)!);
  const isInUse = isSetUp
    ? activeGroups.some(({ name }) => groups.every((it) => it.name !== name))
    : statuses.some((it) => [it.config?.running, it.config?.pushed].includes(config.hash));
  if (isInUse) return undefined;
  const returned = taken.filter(({ node, id, isCopy }) =>
    isCopy ||
    groups.some((it) => it.origin === node && it.resources.some((each) => each.id === id)) &&
      (isSetUp || !situation.controls(situation.host(node)!, id))
  );
  const dissolutions = config.volumes.flatMap((volume) => sidesOf(situation, volume))
    .filter((side) =>
      side.disk.holds === "replica" &&
      copies.some(({ node, volume }) => node === side.node && volume === side.volume)
    ).map(({ node, volume, path }) => step(node, { action: "dissolve", volume, disk: path }));
  const witnesses = situation.hosts.filter((host) => host.unstartable === null)
    .map(({ node }) => node)
    .filter((node) => config.nodes.some(({ name, witness }) => name === node && witness));
  const agents = isSetUp ? [...new Set(copies.map(({ node }) => node)), ...witnesses] : [];
  const retirements = agents.map((node) => step(node, { action: "retire-agent" }));
  return { retirements, dissolutions, returned };
}

function isOnlyOnOrigin(situation: Situation, { node, volume: name }: Taken): boolean {
  const { config } = situation;
  if (situation.host(node) === undefined) return false;
  const volume = config.volumes.find((it) => it.name === name)!;
  const own = sidesOf(situation, volume).find((it) => it.node === node)!;
  const open = situation.host(node)!.openCopies.find(({ disk }) => disk === own.path);
  return own.disk.holds === "replica"
    ? stateOf(own) === "adopted" && !isKnown(situation, volume)
    : open?.isReturnable ?? !isKnown(situation, volume);
}
