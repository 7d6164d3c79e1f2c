/**
 * Checks stopped groups and ordering and colocation constraints, using the orders given to runners
 * and the records that voters have chosen.
 */
import type { GroupRecord } from "../../protocol/messages.ts";
import { Violation } from "../ground/violation.ts";
import type { GroupAgent, OrderObserver } from "../machine/group_shell.ts";
import type { CheckedWorld } from "./split_brain_watch.ts";

export class OrderWatch implements OrderObserver {
  readonly #world: CheckedWorld;
  /** The groups that an administrator has stopped and that their node has released. */
  readonly #resting = new Set<string>();
  /**
   * Set when every group can run and all remaining nodes are connected. Only then is the start
   * order enforced.
   */
  isCalm = false;

  constructor(world: CheckedWorld) {
    this.#world = world;
  }

  /**
   * Checks `never_with` and `after` when a whole group is about to start without adopting
   * resources.
   */
  starts({ machine, groups, state: { config } }: GroupAgent, group: string): void {
    const { after = [], neverWith = [] } = config.groups.find(({ name }) => name === group)!;
    for (const { name, neverWith: its } of config.groups) {
      const isThere = (groups.get(name)?.life ?? "down") !== "down" || machine.guards.runsOn(name);
      if (isThere && (neverWith.includes(name) || its?.includes(group))) {
        throw new Violation(
          "order",
          `${machine.name} starts ${group} while it runs ${name} (never_with)`,
        );
      }
      if (!this.isCalm || !after.includes(name)) continue;
      if (this.#world.machines.some((each) => each.runs(name))) continue;
      throw new Violation("order", `${machine.name} starts ${group} before ${name} runs`);
    }
  }

  /** Checks that a group does not begin a clean stop while a dependent group is still stopping. */
  stops({ machine, groups, state }: GroupAgent, group: string): void {
    if (state.groups.get(group)!.failures.ban !== null) return;
    for (const { name, after } of state.config.groups) {
      if (!after?.includes(group) || groups.get(name)?.life !== "stopping") continue;
      throw new Violation("order", `${machine.name} stops ${group} before ${name} has stopped`);
    }
  }

  /** Checks that no node runs a group that an administrator has stopped. */
  look(): void {
    const { groupNames, registers, machines, survivors } = this.#world;
    if (survivors !== null) return;
    for (const name of groupNames) {
      const record = registers.newest(`group:${name}`) as GroupRecord | undefined;
      if (!record?.stopped) this.#resting.delete(name);
      else if (record.owner === null) this.#resting.add(name);
      if (!this.#resting.has(name)) continue;
      const runs = machines.find((each) =>
        each.agent?.groups.get(name)?.life === "up" && each.holdsAddress(name) && !each.stale
      );
      if (runs) throw new Violation("order", `${runs.name} runs ${name}, which is stopped`);
    }
  }
}
