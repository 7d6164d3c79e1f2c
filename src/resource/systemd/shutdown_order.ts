/**
 * Makes systemd leave a group's units to the agent during a shutdown, so that they stop in order.
 *
 * The units are ordered before a target, and the target before the agent's unit. The target has a
 * job only during a shutdown. A direct order would also apply at other times: the restart of a
 * crashed agent would wait for a unit whose stop hangs on the agent's volume.
 */

import { showProperty, showUnit, systemctl, unitsIn } from "./systemctl.ts";
import { RUNTIME_UNITS, writeUnitFile } from "./drop_in.ts";

/** How units are ordered against the agent. */
export interface ShutdownOrder {
  readonly target: string;
  /** The agent's unit and all units after it. A unit after one of them would close a cycle. */
  readonly later: ReadonlySet<string>;
}

/** Starts the target. Returns null if the agent does not run as a service. Throws. */
export async function prepareShutdownOrder(signal: AbortSignal): Promise<ShutdownOrder | null> {
  const agent = agentUnit();
  if (agent === null) return null;
  const target = targetOf(agent);
  writeUnitFile(
    `${RUNTIME_UNITS}/${target}`,
    `[Unit]\nDescription=Units that bascule stops during a shutdown\nBefore=${agent}\n`,
  );
  const [later] = await Promise.all([
    unitsFrom(agent, signal),
    systemctl(["start", "--job-mode=ignore-dependencies", "--", target], signal),
  ]);
  return { target, later };
}

/** Whether an ordinary stop of a unit would now wait until the agent has exited. */
export async function isShuttingDown(signal: AbortSignal): Promise<boolean> {
  const agent = agentUnit();
  return agent !== null && Number((await showUnit(targetOf(agent), signal)).Job) > 0;
}

function agentUnit(): string | null {
  const cgroups = Deno.readTextFileSync("/proc/self/cgroup");
  return /^(?:0:|\d+:name=systemd):.*\/([^/\n]+\.service)(?:\/|$)/m.exec(cgroups)?.[1] ?? null;
}

function targetOf(agent: string): string {
  return `before-${agent.replace(/\.service$/, "").replace("@", "-")}.target`;
}

async function unitsFrom(agent: string, signal: AbortSignal): Promise<Set<string>> {
  const found = new Set([agent]);
  for (let next = [agent]; next.length > 0;) {
    const after = new Set((await showProperty("Before", next, signal)).flatMap(unitsIn));
    // Nearly every unit is before this target, and no service is after it.
    after.delete("shutdown.target");
    next = [...after.difference(found)];
    for (const unit of next) found.add(unit);
  }
  return found;
}
