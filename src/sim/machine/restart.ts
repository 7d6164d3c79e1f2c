/** A restart in place, as the daemon performs it. */
import type { Agent } from "./agent.ts";

/** So long, in milliseconds, volumes may take to become Secondary. */
const PARK = 1000;

/** Asks for the hold, parks the volumes, ends the run; `ended` is called unless that is refused. */
export function restartInPlace(agent: Agent, ended: () => void): void {
  const { machine } = agent;
  const { world } = machine;
  const endAfter = (delay: number) =>
    world.schedule.after(delay, () => {
      if (machine.agent !== agent) return;
      machine.guards.orphan(true);
      machine.kill(false);
      ended();
    });
  const park = (error: string | null) => {
    world.say("sim", () => `... hold: ${error ?? "done"}`);
    if (error !== null) return;
    for (const group of agent.groups.values()) group.close();
    const open = new Set(
      [...agent.volumes.values()].filter(({ config }) =>
        !agent.state.replicas.get(config.name)?.sole
      ),
    );
    endAfter(open.size === 0 ? 0 : PARK);
    for (const volume of open) {
      volume.demote(false, () =>
        volume.close(() => {
          if (open.delete(volume) && open.size === 0) endAfter(0);
        }));
    }
  };
  machine.onMain(() => agent.command({ type: "hold" }, park));
}
