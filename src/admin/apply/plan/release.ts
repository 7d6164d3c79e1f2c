/**
 * Plans the end of a cluster, in which one node, the *keeper*, continues with the data on its plain
 * disks. A setup that has failed is undone in the same way.
 *
 * The other replicas stop first. Nothing can get ahead of the keeper after that, so a check at that
 * moment proves that the keeper has every write.
 */
import { listed } from "../../../base/format.ts";
import { constraintsOf } from "../../../config/constraints/constraints.ts";
import { isForeignInstance } from "../../../config/constraints/instances.ts";
import type { ResourceConfig, VolumeConfig } from "../../../config/types.ts";
import type { HostFacts, Survey, Taken, Target } from "../facts.ts";
import type { Plan, Step } from "../steps.ts";
import { interruptedOn, withDependentUnits } from "./interruptions.ts";
import { abandonedCopies, staleCopies } from "./open_copies.ts";
import { IN_MAINTENANCE } from "./refusals.ts";
import { isKnown, type Side, sidesOf, stateOf } from "./sides.ts";
import { type Choices, Situation, step } from "./situation.ts";
import { mountOf } from "../../../config/groups/mounts.ts";

/** The plan of `--release`. */
export function releasePlan(target: Target, survey: Survey, choices: Choices): Plan {
  const situation = new Situation(target, survey, choices);
  const { config, hosts, obstacles, notes, status, statuses, skipped } = situation;
  const keeper = choices.release!;
  const plan = emptyPlan(config.hash);
  if (skipped.length === 0 && hosts.every(isReleased)) return plan;
  if (skipped.length > 0) {
    obstacles.push(
      `${
        listed(skipped)
      } could return and start the services, so no node can be skipped. Remove a lost node from the configuration first`,
    );
  }
  obstacles.push(...abandonedCopies(situation), ...staleCopies(situation));
  if (status?.maintenance) obstacles.push(IN_MAINTENANCE);
  if (statuses.some((each) => each.config?.running !== config.hash)) {
    obstacles.push('The cluster does not run this configuration. Run "bascule apply" first');
  }
  for (const { node } of statuses) situation.requireStartable(node);
  obstacles.push(
    ...config.volumes.flatMap((volume) => doubtAbout(situation, volume, keeper) ?? []),
  );
  const steps = [
    ...dissolveSteps(situation, keeper, config.volumes),
    ...handedResources(situation, keeper).map(({ id }) =>
      step(keeper, { action: "hand-over", service: id })
    ),
    // A repeated run needs the local file, so that one goes last.
    ...hosts.toSorted((a, b) => Number(a.node === choices.self) - Number(b.node === choices.self))
      .map(({ node }) => step(node, { action: "forget-cluster", keepsFile: false })),
  ].map((each) => withDependentUnits(situation, each));
  if (config.volumes.some(({ snapshots }) => snapshots)) notes.push("All snapshots will be LOST");
  if (config.volumes.some((it) => it.backup ?? it.offsite)) {
    notes.push("No further backups will be made");
  }
  return { ...plan, steps, notes, obstacles };
}

/** The steps that undo a setup, or why there are none. */
export function undoSetUpSteps(situation: Situation, taken: readonly Taken[]): Step[] | string {
  const mounts = taken.filter(({ volume }) => volume !== undefined);
  const [keeper = taken[0]!.node, other] = new Set(mounts.map(({ node }) => node));
  if (other !== undefined) {
    return `both ${keeper} and ${other} have given a file system to the cluster`;
  }
  const volumes = situation.config.volumes.filter(({ name }) =>
    mounts.some((it) => it.volume === name)
  );
  // A disk that has not become a replica yet is the only one with data.
  const isReplica = (volume: VolumeConfig) =>
    sidesOf(situation, volume).some(({ node, disk, path }) =>
      node === keeper && disk.holds !== "data" &&
      (disk.holds === "replica" || !hasOriginals(volume, path))
    );
  // Until a copy is complete, the originals are the data, even if its disk has failed.
  const hasOriginals = (volume: VolumeConfig, path: string) =>
    mounts.some((it) => it.isCopy && it.volume === volume.name) && !isKnown(situation, volume) &&
    !situation.host(keeper)!.openCopies.some((it) => it.disk === path && it.isComplete);
  const checked = volumes.filter(isReplica);
  const [doubt] = [
    ...checked.flatMap((volume) => doubtAbout(situation, volume, keeper) ?? []),
  ];
  const end = volumes.length === 0
    ? { action: "abandon" } as const
    : { action: "forget-cluster", keepsFile: true } as const;
  const dissolutions = dissolveSteps(situation, keeper, checked);
  return doubt ?? [
    ...dissolutions,
    ...giveBackSteps(taken),
    ...erasureSteps(dissolutions, taken),
    ...situation.hosts.map(({ node }) => step(node, end)),
  ];
}

/**
 * The rest of the undo of a setup with a copy, if an interruption has left a replica dissolved. Until
 * then, the ordinary plan completes the setup.
 */
export function resumedUndo(situation: Situation): Plan | undefined {
  const { config, hosts, skipped, choices } = situation;
  // Another node may have missed the runs that have followed, so only the origin's record counts.
  const { taken = [] } =
    hosts.find(({ node, keeper, pending }) =>
      keeper === node && pending?.isSetUp &&
      pending.taken?.some((it) => it.isCopy && it.node === node)
    )?.pending ?? {};
  const copies = taken.filter(({ isCopy }) => isCopy);
  const volumes = config.volumes.filter(({ name }) => copies.some((it) => it.volume === name));
  const isDissolved = volumes.flatMap((volume) => sidesOf(situation, volume))
    .some(({ disk }) => disk.holds !== "replica");
  if (!isDissolved || volumes.length < copies.length || choices.provenance?.undoes) {
    return undefined;
  }
  const steps = skipped.length > 0
    ? `An interrupted undo must be completed first, which needs ${listed(skipped)}`
    : undoSetUpSteps(situation, taken);
  const obstacles = [...abandonedCopies(situation), ...typeof steps === "string" ? [steps] : []];
  const notes = ["This run only completes the interrupted undo of the setup"];
  const plan = { ...emptyPlan(config.hash), notes, obstacles, isUndo: true } as const;
  return typeof steps === "string" ? plan : { ...plan, steps };
}

function emptyPlan(hash: string): Plan {
  const pending = {
    hash,
    previous: null,
    groups: [],
    guarded: [],
    grows: [],
    leaving: [],
    problems: [],
  };
  return {
    differences: [],
    steps: [],
    notes: [],
    obstacles: [],
    pending,
    revision: 0,
    outlook: [],
  };
}

/** The configuration file is the last thing that a release sets aside. */
function isReleased({ status, hasVoted, fileHash, replicas }: HostFacts): boolean {
  return status === null && !hasVoted && fileHash === null &&
    replicas.every(({ disk }) => disk.holds !== "replica");
}

/** Returns resources to the operating system, in the reverse order of their take-over. */
export function giveBackSteps(taken: readonly Taken[]): Step[] {
  return taken.toReversed().map(({ node, id }) => step(node, { action: "give-back", service: id }));
}

/** Why the keeper's disk is not proven to hold the complete and newest data of a volume, or null. */
export function doubtAbout(
  situation: Situation,
  volume: VolumeConfig,
  keeper: string,
): string | null {
  const sides = sidesOf(situation, volume);
  const own = sides.find(({ node }) => node === keeper);
  const doubt = (why: string) => `volume ${volume.name}: ${why}`;
  if (own === undefined) return doubt(`${keeper} has no replica. Choose another node`);
  const { disk } = own;
  const named = situation.hosts.find((each) => each.keeper)?.keeper;
  const isOnly = sides.every((it) =>
    it === own || !["served", "adopted", "unusable"].includes(stateOf(it))
  );
  // The operating system may already be using the disk.
  if (named === keeper && isOnly && disk.holds !== "nothing" && !situation.host(keeper)!.status) {
    return null;
  }
  if (disk.holds === "unusable") return doubt(`on ${keeper}, ${disk.why}`);
  const views = situation.statuses.flatMap(({ volumes, quorum, node }) =>
    volumes.filter(({ name }) => name === volume.name).map((each) => ({ ...each, quorum, node }))
  );
  if (
    views.some(({ integrity: it }) =>
      it && (it.unlisted || it.mismatched || it.lost.length + it.disputed.length > 0)
    )
  ) {
    return doubt(`it has damaged blocks. Run "bascule volume status ${volume.name}"`);
  }
  const records = views.filter(({ quorum, upToDate }) => quorum.have && upToDate.length > 0);
  const isNewest = records.length > 0
    ? records.every(({ upToDate }) => upToDate.includes(keeper)) &&
      views.some((it) => it.node === keeper && ["UpToDate", "Consistent"].includes(it.disk))
    : disk.holds === "replica" &&
      (isOnly
        ? disk.use !== "served" || sides.length === 1 || named === keeper
        : named === keeper && views.length === 0 && sides.every((it) => it === own || isLevel(it)));
  const isWhole = disk.holds !== "replica" || !disk.isPartial && !disk.doubt;
  if (isNewest && isWhole) return null;
  if (named && named !== keeper) {
    return doubt(
      `an unfinished release has left the newest data on ${named}. Use --release ${named}`,
    );
  }
  return doubt(
    `the replica on ${keeper} is not known to be up to date. Start all agents, and wait until ` +
      '"bascule status" shows it as UpToDate',
  );
}

/** A closed replica shows on its own disk whether it has continued without the other one. */
function isLevel({ disk }: Side): boolean {
  return disk.holds === "replica" && disk.isAhead === false && !disk.doubt;
}

function dissolveSteps(
  situation: Situation,
  keeper: string,
  volumes: readonly VolumeConfig[],
): Step[] {
  const { hosts, config } = situation;
  const sides = volumes.flatMap((volume) => sidesOf(situation, volume));
  const others = hosts.map(({ node }) => node).filter((node) => node !== keeper);
  const peers = others.filter((node) => sides.some((side) => side.node === node));
  // A witness stays until the end, because the keeper needs its lease for a clean stop.
  const isWitness = (node: string) => config.nodes.some((it) => it.name === node && it.witness);
  const rest = others.filter((node) => !peers.includes(node));
  const order = [
    ...peers,
    ...rest.filter((it) => !isWitness(it) && peers.length === 0).slice(0, 1),
    keeper,
  ];
  const all = [...new Set([...order, ...rest])];
  const retire = all.map((node, index) =>
    step(
      node,
      { action: "retire-agent" },
      isWitness(node) ? [] : interruptedOn(situation, all.slice(0, index + 1)),
    )
  );
  const dissolve = (isKeeper: boolean) => dissolutionSteps(situation, keeper, volumes, isKeeper);
  return [
    ...retire.slice(0, peers.length),
    ...volumes.length === 0
      ? []
      : [step(keeper, { action: "check-data", volumes: volumes.map(({ name }) => name) })],
    ...dissolve(false),
    ...retire.slice(peers.length),
    ...dissolve(true),
  ];
}

/** Erases the metadata of the keeper's replicas, or of all others. */
export function dissolutionSteps(
  situation: Situation,
  keeper: string,
  volumes: readonly VolumeConfig[],
  isKeeper: boolean,
): Step[] {
  return volumes.flatMap((volume) => sidesOf(situation, volume))
    .filter(({ node, disk }) => (node === keeper) === isKeeper && disk.holds === "replica")
    .map(({ node, volume, path }) => step(node, { action: "dissolve", volume, disk: path }));
}

/** Once the origin has its data back, the disks of the other replicas become blank again. */
export function erasureSteps(dissolutions: readonly Step[], taken: readonly Taken[]): Step[] {
  return dissolutions.flatMap((each) =>
    each.action === "dissolve" &&
      taken.some((it) => it.isCopy && it.volume === each.volume && it.node !== each.node)
      ? [{ ...each, action: "erase" }]
      : []
  );
}

/** The resources that the keeper's operating system will run, in start order. */
function handedResources(situation: Situation, keeper: string): ResourceConfig[] {
  const { config: { groups }, choices, notes, obstacles, status } = situation;
  const lose = (text: string) =>
    choices.ignoreChecks
      ? notes.push(text)
      : obstacles.push(`${text}. To accept this, add --ignore-checks`);
  for (const { name } of situation.config.volumes.filter(({ name }) => !mountOf(groups, name))) {
    lose(
      `volume ${name} will have no export and no device, so its users must open its disk directly`,
    );
  }
  const depth = (name: string) => constraintsOf(groups, name).earlier.length;
  return groups.filter(({ name }) => !isForeignInstance(name, keeper))
    .sort((a, b) => depth(a.name) - depth(b.name)).flatMap(({ name, candidates, resources }) => {
      const { why, state } = status?.groups.find((each) => each.name === name) ?? {};
      // Its volumes may be in the middle of a restore.
      if (why?.rule === "operator-stop" && state === "stopped") {
        obstacles.push(`group ${name} is stopped. Start it, or remove it from the configuration`);
      }
      return resources.filter(({ kind }) => kind !== "volume" && kind !== "attachment").filter(
        (each) => {
          const isPlain = each.kind === "mount"
            ? !each.ocfs2 && !each.gfs2
            : situation.host(keeper)?.hasSystemd !== false &&
              (each.kind === "systemd" || each.kind === "ip" && !each.provider);
          if (isPlain && candidates.includes(keeper)) return true;
          lose(`${each.id} of group ${name} will stay down until you start it yourself`);
          return false;
        },
      );
    });
}
