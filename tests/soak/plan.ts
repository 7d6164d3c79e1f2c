/** Draws the plan of a round. The seed determines the plan, but not the timing of its effects. */
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { type EditName, EDITS } from "./features/edits.ts";
import { ACTIONS } from "./features/table.ts";
import { shuffled, type WayName, WAYS } from "./features/ways.ts";
import type { Settings } from "./settings.ts";

/** One action of a plan. */
export interface Entry {
  readonly action: string;
  /** The start of the action, in deadtimes after the beginning of the round. */
  readonly at: number;
  /** After how many deadtimes it is undone. A lasting action remains until the repair. */
  readonly duration: number | "lasting";
  /** After how many milliseconds its commands are interrupted. */
  readonly interrupt?: number;
  /** Selects its server by that server's role for the database, instead of at random. */
  readonly on?: "active" | "passive";
  /** Determines its node, its group and its other choices. */
  readonly seed: number;
}

/** The edits that one `bascule apply` makes together. */
export interface Change {
  readonly edits: readonly EditName[];
  /** Determines the details of the edits, the nodes, and the step that is killed. */
  readonly seed: number;
}

const DELIVERY_FAULTS = ["failover", "absence", "typo"] as const;

/** A change of the configuration in one of the ways. */
export interface Delivery {
  readonly way: WayName;
  /**
   * An active node loses power right after the change, or is off during the whole change. With `typo`,
   * all agents are first restarted with an invalid file.
   */
  readonly fault?: typeof DELIVERY_FAULTS[number];
  /** Whether the terminal of `bascule apply` is closed. */
  readonly hangsUp?: boolean;
  /** Determines the edits and the nodes. */
  readonly seed: number;
}

/** One round. */
export interface Plan {
  readonly entries: readonly Entry[];
  /** Whether each action waits until the previous one has ended. */
  readonly isSequential?: true;
  /** Whether the forecast is tested with a power cut before the lasting faults end. */
  readonly cutsPower: boolean;
  /** They follow the repair, so that no fault can explain an interruption. */
  readonly changes: readonly Change[];
  /** They follow the changes. */
  readonly deliveries: readonly Delivery[];
}

/** Many of the durations are near the deadtime, where a fault ends just as it is detected. */
const DURATIONS = [0.1, 0.5, 0.9, 1, 1.1, 1.5, 2, 3.5];

const FIXED_FAULTS: Plan = {
  entries: [
    { action: "replication-cable", at: 0, duration: 0.5, seed: 1 },
    { action: "service-crash", at: 0, duration: 0, seed: 2 },
    { action: "backup", at: 0, duration: 0, interrupt: 400, seed: 3 },
    { action: "disk-hang", at: 0.1, duration: 0.2, seed: 4 },
    { action: "move", at: 0.2, duration: 0.1, seed: 5 },
  ],
  cutsPower: true,
  changes: [{ edits: ["revision", "volume", "grow", "keep", "deadtime"], seed: 1 }],
  deliveries: [{ way: "push", seed: 1 }],
};

const FIXED_MISTAKES: Plan = {
  entries: ([
    ["unit-enable", "passive"],
    ["reinstall", "passive"],
    ["unit-start-ungated", "passive"],
    ["move-database", "active"],
    ["unmount", "active"],
    ["daemon-unmounted", "active"],
    ["swapped-disks", "passive"],
  ] as const).map(([action, on]) => ({ action, on, at: 0, duration: 0.5, seed: 1 })),
  isSequential: true,
  cutsPower: false,
  changes: [],
  deliveries: [],
};

/** The rounds that CI plays. */
export const FIXED_PLANS: readonly Plan[] = [FIXED_FAULTS, FIXED_MISTAKES];

/** Returns the plan of a random round. */
export function drawPlan(
  settings: Pick<Settings, "seed" | "mode" | "keepAgents" | "only" | "changes" | "ways">,
  round: number,
): Plan {
  const { seed, mode, keepAgents, only } = settings;
  const random = SeededRandom.named(seed, `round ${round}`);
  // Restrict partitions, because they kill an agent with fencing, and suspend most checks with
  // "survivor".
  const mayPartition = { majority: true, fencing: !keepAgents, survivor: random.is(0.3) }[mode];
  const names = Object.entries(ACTIONS).filter(([name, { endsAgent, partitions }]) =>
    (only.length === 0 || only.includes(name)) && !(endsAgent && keepAgents) &&
    (mayPartition || !partitions)
  ).map(([name]) => name);
  const lasting = random.pick([0, 0, 2, 3, 4]);
  const length = names.length === 0 ? 0 : 6 + random.below(10);
  const entries = Array.from({ length }, (_, index): Entry => ({
    action: random.pick(names),
    at: random.between(0, 4),
    duration: index < lasting ? "lasting" : random.pick(DURATIONS),
    ...(random.is(0.3) && { interrupt: random.between(200, 2000) }),
    seed: random.below(2 ** 32),
  }));
  const cutsPower = !keepAgents && random.is(lasting > 0 ? 0.8 : 0.2);
  const changes = Array.from({ length: settings.changes }, () => drawChange(random));
  return { entries, cutsPower, changes, deliveries: drawDeliveries(random, settings) };
}

/** No way is repeated before all others have been used. */
function drawDeliveries(
  random: SeededRandom,
  { ways, keepAgents }: Pick<Settings, "ways" | "keepAgents">,
): Delivery[] {
  const names = (Object.keys(WAYS) as WayName[]).filter((way) =>
    !keepAgents || !way.startsWith("restart")
  );
  const order = Array.from({ length: ways }, () => shuffled(names, random)).flat();
  return order.slice(0, ways).map((way) => ({
    way,
    ...(!keepAgents && random.is(0.5) && { fault: random.pick(DELIVERY_FAULTS) }),
    hangsUp: way.startsWith("apply") && random.is(0.5),
    seed: random.below(2 ** 32),
  }));
}

function drawChange(random: SeededRandom): Change {
  const names = Object.keys(EDITS) as EditName[];
  const edits = Array.from({ length: 1 + random.below(4) }, () => random.pick(names));
  return { edits: [...new Set(edits)], seed: random.below(2 ** 32) };
}
