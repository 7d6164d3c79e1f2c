/**
 * Keeps a plan from leaving an interrupted copy behind. While its originals are aside, only a
 * configuration that continues the copy, or that lets its data return, is accepted. The units that no
 * group has any more are given back.
 */
import { listed } from "../../../base/format.ts";
import { type DataDirectory, layoutOf, placesOf } from "../../../config/groups/origin.ts";
import type { OpenCopy } from "../facts.ts";
import type { Step } from "../steps.ts";
import { type Situation, step } from "./situation.ts";

/** An undo returns the data itself, after it has restored the configuration. */
const isUndo = ({ choices }: Situation) => choices.provenance?.undoes !== undefined;

const textOf = (places: readonly DataDirectory[]) =>
  places.map(({ path, place }) => `${path} (/${place} of the volume)`).sort();

function isContinued({ config }: Situation, node: string, copy: OpenCopy): boolean {
  return config.volumes.some(({ name, replicas }) => {
    const layout = layoutOf(config.groups, name);
    return layout?.origin === node &&
      replicas.some((it) => it.node === node && it.disk === copy.disk) &&
      (!copy.isComplete || textOf(placesOf(layout)).join() === textOf(copy.layout).join());
  });
}

/**
 * Whether the plan returns the data of all open copies, as after an interrupted undo. The cluster
 * starts its groups first, so none of them may use the units or the directories of a copy.
 */
function returnsCopies({ hosts, config, choices }: Situation): boolean {
  const isFinal = choices.release === undefined && choices.provenance?.goal === undefined;
  const ids = config.groups.flatMap(({ resources }) => resources).map(({ id }) => id);
  return hosts.every(({ node, pending, openCopies }) =>
    openCopies.every(({ isReturnable, volume, disk, layout }) =>
      isFinal && isReturnable && layout.every(({ path }) => !ids.includes(`mount:${path}`)) &&
      pending?.taken?.every((it) => !ids.includes(it.id) && (it.isCopy || !it.volume)) &&
      config.volumes.every(({ name, replicas }) =>
        name !== volume && replicas.every((it) => it.node !== node || it.disk !== disk)
      )
    )
  );
}

/** The obstacles for the copies that the configuration neither continues nor returns. */
export function abandonedCopies(situation: Situation): string[] {
  if (isUndo(situation) || returnsCopies(situation)) return [];
  return situation.hosts.flatMap(({ node, openCopies }) =>
    openCopies.filter((it) => !isContinued(situation, node, it)).map((copy) => {
      const { disk, folder, isComplete, kept, layout } = copy;
      const [data, mounts] = isComplete
        ? [`The volume may be newer than ${listed(kept)}`, `, mounted on ${listed(textOf(layout))}`]
        : [`The only complete data is in ${listed(kept)}`, ""];
      return `${node}: the copy to ${disk} has not ended, and this configuration does not continue ` +
        `it. ${data}. First apply the configuration that has origin = "${node}" and a volume on ` +
        `that disk${mounts}. An undo saves it as ${situation.config.file}.rejected. If you have ` +
        `returned the data by hand instead, remove ${folder}`;
    })
  );
}

/** Gives back the data and then the units that an interrupted copy has taken, and that no group has. */
export function leftCopySteps(situation: Situation): Step[] {
  if (isUndo(situation) || !returnsCopies(situation)) return [];
  const data = situation.hosts.flatMap(({ node, openCopies }) =>
    openCopies.map(({ volume }) => step(node, { action: "give-back", service: `volume:${volume}` }))
  );
  return [...data, ...leftUnitSteps(situation)];
}

function leftUnitSteps(situation: Situation): Step[] {
  const { hosts, config } = situation;
  // Only the origin knows whether its copy has ended.
  const { taken = [] } =
    hosts.find(({ node, pending }) => pending?.taken?.some((it) => it.isCopy && it.node === node))
      ?.pending ?? {};
  // A unit whose disk was adopted would not find its data.
  if (taken.some(({ volume, isCopy }) => volume !== undefined && !isCopy)) return [];
  const kept = config.groups.flatMap(({ resources }) => resources).map(({ id }) => id);
  return taken.filter(({ node, id }) =>
    id.startsWith("systemd:") && !kept.includes(id) && situation.host(node)
  ).toReversed().map(({ node, id }) => step(node, { action: "give-back", service: id }));
}

/** The obstacles to a release that would mount a disk over newer local files. */
export function staleCopies({ hosts }: Situation): string[] {
  return hosts.flatMap(({ node, originals }) =>
    originals.flatMap(({ volume, copy, flaws: [flaw] }) => {
      if (copy === "complete" && flaw !== undefined) return `volume ${volume}: on ${node}, ${flaw}`;
      if (copy !== "partial") return [];
      return `volume ${volume}: its disk on ${node} has an incomplete or outdated copy, and the ` +
        'original directories have the data. Run "bascule apply" first';
    })
  );
}
