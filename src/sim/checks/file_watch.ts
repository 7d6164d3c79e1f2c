/** Checks that a file which all reachable nodes have been given becomes the cluster's. */
import { hasNode } from "../ground/configuration.ts";
import { Violation } from "../ground/violation.ts";
import type { Machine } from "../machine/machine.ts";
import { areInContact, clusterOf, hasMajority, isObstructed } from "./contact.ts";
import type { Observed } from "./observed.ts";

/** The deadtimes within which the agents must push the file. */
const PATIENCE = 4;

/** Throws a `Violation` if the agents keep running a file that they should have pushed. */
export class FileWatch {
  readonly #world: Observed;
  #unpushed: string | null = null;
  #since = 0;

  constructor(world: Observed) {
    this.#world = world;
  }

  look(): void {
    const { now, options: { deadtime } } = this.#world;
    const unpushed = describeUnpushed(this.#world);
    if (unpushed !== this.#unpushed) [this.#unpushed, this.#since] = [unpushed, now];
    if (unpushed === null || now - this.#since < PATIENCE * deadtime) return;
    throw new Violation(
      "push",
      `${unpushed} from ${this.#since.toFixed(0)} to ${now.toFixed(0)} ms, but it is not pushed`,
    );
  }
}

function describeUnpushed(world: Observed): string | null {
  const record = clusterOf(world);
  const up = world.machines.filter(({ agent }) => agent !== null);
  if (record === undefined || up.length === 0) return null;
  const file = up[0]!.agent!.state.pushed;
  const former = record.config ?? world.variants[0]!.hash;
  if (file.hash === former || isObstructed(world)) return null;
  // Only an administrator removes a voter, or adds one during maintenance.
  if (record.voters.some(({ node }) => !hasNode(file, node))) return null;
  if (record.maintenance && file.nodes.length > record.voters.length) return null;
  const isReady = (machine: Machine) =>
    machine.agent!.state.pushed.hash === file.hash &&
    world.variants[machine.variant]!.hash === file.hash &&
    (hasMajority(world, machine) || record.solo === machine.name) &&
    up.every((other) => areInContact(world, machine, other));
  if (!up.every(isReady)) return null;
  const isComplete = up.length === file.nodes.length && record.config !== undefined;
  if (!isComplete && !up.every((each) => wasGiven(each, former, up.length === 1))) return null;
  return `${up.map(({ name }) => name).join(" and ")} run ${file.hash}`;
}

/**
 * Whether a node has left the cluster's file. Any other node may merely have missed its push. So may
 * a node that is alone, if its peer has reported that.
 */
function wasGiven({ knownFiles }: Machine, former: string, isAlone: boolean): boolean {
  const { ran, supersededBy = {} } = knownFiles;
  return ran.includes(former) && !(isAlone && Object.keys(supersededBy).length > 0);
}
