/**
 * A simulated administrator who edits the configuration by adding, removing, moving and renaming
 * groups, volumes and addresses. The administrator copies the file, pushes it, restarts the agents
 * in turn, and sometimes rolls the change back. The real `diffConfigs` decides whether a push is
 * applied immediately, needs restarts or is refused.
 */
import { diffConfigs } from "../../config/changes/diff.ts";
import { SeededRandom } from "../ground/seeded_random.ts";
import { fileOf } from "../ground/configuration.ts";
import {
  EVERYWHERE,
  formatLayout,
  type LaidGroup,
  type Layout,
  parseLayout,
  VOLUMES,
} from "../ground/layout.ts";
import { DEADTIMES, EDIT_TIME } from "../ground/themes.ts";
import type { World } from "../world.ts";
import type { ScheduleFault } from "./drawn_faults.ts";
import { affectedGroups } from "../../config/constraints/group_transition.ts";

const GROUP_NAMES = ["web", "app", "www", "db"];

/** The groups and names from which a random configuration edit chooses. */
interface EditContext {
  readonly random: SeededRandom;
  readonly groups: readonly LaidGroup[];
  /** One of the groups, and another one if there is any. */
  readonly group: LaidGroup;
  readonly other: LaidGroup | undefined;
  /** Names that the layout does not use. */
  readonly name: string | undefined;
  readonly volume: string | undefined;
  readonly address: string;
}

/** Returns the edited groups, or null if the edit does not apply to this layout. */
type Edit = (desk: EditContext) => readonly LaidGroup[] | null;

const isVolume = (word: string) => VOLUMES.includes(word);
const isAddress = (word: string) => word.startsWith("ip");

function changed(groups: readonly LaidGroup[], group: LaidGroup, change: Partial<LaidGroup>) {
  return groups.map((each) => each.name === group.name ? { ...each, ...change } : each);
}

function adding(groups: readonly LaidGroup[], group: LaidGroup, word: string) {
  const resources = isVolume(word) ? [word, ...group.resources] : [...group.resources, word];
  return changed(groups, group, { resources });
}

/** Takes a resource of some kind out of the group; `moves`: and puts it into the other group. */
function taking(isOfKind: (word: string) => boolean, moves: boolean): Edit {
  return ({ groups, group, other }) => {
    const word = group.resources.findLast(isOfKind);
    if (word === undefined || group.resources.length === 1) return null;
    const resources = group.resources.filter((each) => each !== word);
    const rest = changed(groups, group, { resources });
    return !moves ? rest : other === undefined ? null : adding(rest, other, word);
  };
}

const addGroup: Edit = ({ groups, name, volume, address, random }) => {
  if (name === undefined || groups.length === 3) return null;
  const resources = volume !== undefined && random.is(0.3) ? [volume, address] : [address];
  return [...groups, { name, prefer: random.pick(["n1", "n2"]), resources }];
};

const renameGroup: Edit = ({ groups, group, name }) =>
  name === undefined ? null : changed(groups, group, { name });

const EDITS: readonly Edit[] = [
  addGroup,
  addGroup,
  renameGroup,
  renameGroup,
  ({ groups, group, other }) => other === undefined ? null : groups.filter((it) => it !== group),
  ({ groups, group }) => changed(groups, group, { prefer: group.prefer === "n1" ? "n2" : "n1" }),
  ({ groups, group, volume }) => volume === undefined ? null : adding(groups, group, volume),
  ({ groups, group, address }) => adding(groups, group, address),
  taking(isVolume, false),
  taking(isVolume, false),
  taking(isVolume, true),
  taking(isAddress, false),
  taking(isAddress, true),
  taking((word) => word.startsWith("job"), true),
];

/** Adds a group that has a process, or moves the last resource of the last group to the first. */
const [addService, moveService]: readonly [Edit, Edit] = [
  ({ groups, name, address, random }) => {
    if (name === undefined || groups.length === 3) return null;
    const resources = [address, address.replace("ip", "job1")];
    return [...groups, { name, prefer: random.pick(["n1", "n2"]), resources }];
  },
  (desk) => {
    const [other, group] = [desk.groups[0]!, desk.groups.at(-1)!];
    return group === other
      ? null
      : taking((word) => !isVolume(word), true)({ ...desk, group, other });
  },
];

/** Switches `everywhere` of the last group, or changes its `nodes`. It has only a process. */
const PLACEMENT_EDITS: readonly Edit[] = [
  ({ groups }) => {
    const group = groups.at(-1)!;
    return changed(groups, group, { prefer: group.prefer === EVERYWHERE ? "n2" : EVERYWHERE });
  },
  ({ groups, random }) => {
    const group = groups.at(-1)!;
    const others = [undefined, ["n1"], ["n2"]].filter((nodes) => `${nodes}` !== `${group.nodes}`);
    return changed(groups, group, { nodes: random.pick(others) });
  },
];

function edited(layout: Layout, random: SeededRandom, edits: readonly Edit[]): Layout {
  const { groups } = layout;
  const used = groups.flatMap(({ resources }) => resources);
  let host = 1;
  while (used.includes(`ip${host}`)) host++;
  for (;;) {
    const group = random.pick(groups);
    const next = random.pick(edits)({
      random,
      groups,
      group,
      other: groups.find((each) => each !== group),
      name: GROUP_NAMES.find((name) => groups.every((each) => each.name !== name)),
      volume: VOLUMES.find((volume) => !used.includes(volume)),
      address: `ip${host}`,
    });
    if (next !== null) return { ...layout, groups: next };
    edits = EDITS;
  }
}

/** Plans all edits of a world. */
export function planEdits(world: World, later: ScheduleFault): void {
  const { seed, edits, deadtime, layout, spare, mode, theme } = world.options;
  const random = SeededRandom.named(seed, "edits");
  if (theme === "remnants") return planTwoPushes(world, random, later);
  if (theme === "outdated") return planMissedChanges(world, random, later);
  if (theme === "settings") return planSettings(world, random, later);
  const choices = () =>
    theme === "instances"
      ? PLACEMENT_EDITS
      : mode === "fencing" && random.is(0.4)
      ? [addGroup]
      : EDITS;
  let [before, current] = [parseLayout(layout), parseLayout(layout)];
  for (let left = edits; left > 0; left--) {
    const rollsBack = left < edits && random.is(0.4);
    const next = {
      ...(rollsBack ? before : edited(current, random, choices())),
      // Replacing the witness is never rolled back, because a removed voter can rejoin only with
      // new state.
      spare: current.spare || (spare && left === 1),
    };
    const at = startOfEdit(world, left) + random.between(0, deadtime);
    planRollout(world, random, current, next, (delay, fault) => later(at + delay, fault));
    [before, current] = [current, next];
  }
}

/** The time of the first of `left` remaining edits. The last one may meet the lasting faults. */
function startOfEdit({ options: { seed, duration, deadtime } }: World, left: number): number {
  const random = SeededRandom.named(seed, "late edit");
  const lead = left === 1 && random.is(0.5) ? random.between(-2, 3) : left * EDIT_TIME;
  return duration - lead * deadtime;
}

/** Pushes other heartbeat times, and gives a pair a witness and `quorum = "majority"`. */
function planSettings(world: World, random: SeededRandom, later: ScheduleFault): void {
  const { edits, layout, spare } = world.options;
  let current = parseLayout(layout);
  for (let left = edits; left > 0; left--) {
    const grows = spare && !current.spare && (left === 1 || random.is(0.5));
    const times = DEADTIMES.filter((each) => grows || each !== current.deadtime);
    const next = { ...current, spare: current.spare || grows, deadtime: random.pick(times) };
    const at = startOfEdit(world, left) + random.next();
    planRollout(world, random, current, next, (delay, fault) => later(at + delay, fault));
    current = next;
  }
}

/** Removes a process from the first group, and adds it to the second while it may still be stopping. */
function planTwoPushes(
  { config, options }: World,
  random: SeededRandom,
  later: ScheduleFault,
): void {
  const { groups, spare } = parseLayout(options.layout);
  const [from, to] = groups as [LaidGroup, LaidGroup];
  const rest = changed(groups, from, { resources: from.resources.filter((it) => it !== "job1") });
  const nodes = config.nodes.map(({ name }) => name);
  let at = options.duration - random.between(4, EDIT_TIME) * options.deadtime;
  for (const groups of [rest, adding(rest, to, "job1")]) {
    const [layout, node] = [formatLayout({ groups, spare }), random.pick(nodes)];
    later(at, { fault: "edit", nodes, layout });
    at += options.keepalive;
    later(at, { fault: "command", node, command: { type: "push", hash: layout } });
    at += random.between(0.3, 2) * options.deadtime;
  }
}

/**
 * One node is away during some of the changes, and gets none of their files. Each change is made by
 * a push on any node or by restarts, and may take the previous one back.
 */
function planMissedChanges(world: World, random: SeededRandom, later: ScheduleFault): void {
  const { edits, layout: first, deadtime } = world.options;
  const during = (least: number, most: number) => deadtime * random.between(least, most);
  const all = world.config.nodes.map(({ name }) => name);
  const away = random.pick(all);
  let [before, current] = [parseLayout(first), parseLayout(first)];
  for (let left = edits; left > 0; left--) {
    const isFirst = left === edits;
    const rollsBack = !isFirst && random.is(0.4);
    const choices = random.is(0.4) ? EDITS : [isFirst ? addService : moveService];
    [before, current] = [current, rollsBack ? before : edited(current, random, choices)];
    const layout = formatLayout(current);
    let at = world.options.duration - left * EDIT_TIME * deadtime + during(0, 1);
    const isMissed = random.is(isFirst || rollsBack ? 0.7 : 0.2);
    const nodes = all.filter((node) => node !== away || !isMissed);
    const down = left === 1 && random.is(0.5) ? null : during(7, 10);
    if (isMissed) later(at, { fault: "shutdown", node: away, down, reboot: false });
    later(at += during(1.2, 1.5), { fault: "edit", nodes, layout });
    if (random.is(rollsBack ? 0.3 : 0.8)) {
      const node = nodes.includes(away) && random.is(0.5) ? away : random.pick(nodes);
      const command = { type: "push", hash: layout } as const;
      later(at += during(0.1, 0.5), { fault: "command", node, command });
      if (random.is(0.7)) continue;
    }
    for (const node of random.is(0.7) ? nodes.toReversed() : nodes) {
      at += during(1, 2);
      later(at, { fault: "shutdown", node, down: during(0.1, 0.5), reboot: false });
    }
  }
}

/** Copies, pushes and restarts. A node may be away or crash, and the restarts may stop halfway. */
function planRollout(
  world: World,
  random: SeededRandom,
  from: Layout,
  to: Layout,
  later: ScheduleFault,
): void {
  const { config, options } = world;
  const during = (least: number, most: number) => options.deadtime * random.between(least, most);
  const layout = formatLayout(to);
  const [before, file] = [formatLayout(from), layout].map((it) => fileOf(config, it, options));
  const all = file!.nodes.map(({ name }) => name);
  const away = random.is(options.mode === "fencing" ? 0.6 : 0.3) ? random.pick(all) : null;
  const nodes = all.filter((node) => node !== away || random.is(0.3));
  if (away !== null) later(0, { fault: "shutdown", node: away, down: during(3, 5), reboot: false });
  if (to.spare && !from.spare && options.mode === "majority") {
    later(during(0, 0.1), { fault: "kill", node: before!.nodes.at(-1)!.name, down: null });
  }
  let at = during(1.2, 1.5);
  later(at, { fault: "edit", nodes, layout });
  const present = all.filter((each) => each !== away);
  const pusher = SeededRandom.named(options.seed, `push of ${layout}`);
  const node = pusher.is(0.5) ? present[0]! : pusher.pick(present);
  const push = { fault: "command", node, command: { type: "push", hash: layout } } as const;
  // Agents also get a file by being restarted.
  const restartsFirst = options.seed % 2 === 1 && affectedGroups(before!, file!).size > 0;
  at += during(0.1, 0.5);
  if (!restartsFirst) later(at, push);
  const crashes = SeededRandom.named(options.seed, `crash during ${layout}`);
  if (crashes.is(0.4)) {
    const [delay, down] = [crashes.between(-0.1, 1), crashes.between(0.1, 2)].map((it) =>
      it * options.deadtime
    );
    later(at + delay!, { fault: "kill", node: crashes.pick(all), down: down! });
  }
  // The manual asks for the owner to go last. Reboots come in any order.
  const order = random.is(0.7) ? nodes.toReversed() : nodes;
  const restarted = random.is(0.65) ? order : order.slice(0, -1);
  for (const node of restarted) {
    const { restart, refused } = diffConfigs(before!, file!, node);
    if (restart.length + refused.length === 0 && !restartsFirst) continue;
    later(at += during(1.5, 2.8), {
      fault: "shutdown",
      node,
      down: during(0.1, 0.5),
      reboot: false,
    });
  }
  if (restartsFirst) later(at + options.deadtime, push);
}
