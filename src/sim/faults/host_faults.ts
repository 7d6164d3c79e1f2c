/**
 * Faults in a machine's services, and in the conditions that its agent measures outside the core.
 */
import type { GroupRecord } from "../../protocol/messages.ts";
import { isFaultFree } from "../checks/health.ts";
import type { Machine } from "../machine/machine.ts";
import { GOOD_READINGS } from "../machine/sensors.ts";
import type { World } from "../world.ts";
import type { Fault, Undo } from "./faults.ts";
import { clientInterfaces } from "../ground/client_networks.ts";
import { disturb } from "./network_faults.ts";

const HOST_FAULTS = [
  "serviceDies",
  "ail",
  "readings",
  "groupFails",
  "breaks",
  "selfFence",
] as const;

type HostFault = Extract<Fault, { fault: typeof HOST_FAULTS[number] }>;

export function isHostFault(fault: Fault): fault is HostFault {
  return HOST_FAULTS.some((each) => each === fault.fault);
}

/** Carries out the fault on a machine whose agent runs. */
export function harmHost(world: World, machine: Machine, fault: HostFault, undo: Undo): void {
  const agent = machine.agent!;
  if ("group" in fault) {
    const duration = "down" in fault ? fault.down : fault.fault === "breaks" ? fault.for : 0;
    const kind = fault.fault === "breaks" && fault.how === "dependent" ? "dependent" : "group";
    world.harms.add(`${machine.name} ${kind} ${fault.group}`, duration);
  }
  switch (fault.fault) {
    case "serviceDies": {
      const service = agent.groups.get(fault.group)?.services[fault.service];
      return machine.onMain(() => service?.die());
    }
    case "ail":
      world.harms.add(machine.name, fault.for);
      machine.ailment[fault.how] = fault.share;
      return undo(fault.for, () => machine.ailment[fault.how] = 0);
    case "readings": {
      const { fault: _fault, node: _node, for: duration, ...readings } = fault;
      if (readings.severed && isFaultFree(world)) world.severedAlone = machine;
      machine.sensors.set(readings);
      const routes = clientInterfaces(agent.state.config, machine.name, world.options)
        .flatMap(({ links }) => links.map((link) => `${machine.name}-*/${link}`));
      if (readings.severed) routes.push(`${machine.name}-*/r`);
      if ((readings.unplugged || readings.severed) && routes.length > 0) {
        disturb(world.network, { fault: "cut", routes, for: duration }, undo);
      }
      return undo(duration, () => machine.sensors.set(GOOD_READINGS));
    }
    case "groupFails": {
      const { group } = fault;
      if (!machine.runs(group)) return;
      machine.onMain(() =>
        agent.dispatch({ type: "failed", group, reason: "its service is broken" })
      );
      const repaired = () => machine.agent?.dispatch({ type: "prerequisiteRestored", group });
      return undo(fault.for, () => machine.onMain(repaired));
    }
    case "breaks":
      machine.broken.set(fault.group, fault.how);
      machine.onMain(() => agent.groups.get(fault.group)?.services.forEach((it) => it.sicken()));
      if (fault.isAttended) machine.sensors.inUse.set(fault.group, world.now);
      return undo(fault.for, () => {
        machine.broken.delete(fault.group);
        machine.sensors.inUse.delete(fault.group);
      });
    case "selfFence": {
      const { group } = fault;
      const record = world.registers.newest(`group:${group}`) as GroupRecord | undefined;
      const cleanups = record?.cleanups ?? 0;
      machine.sensors.barred = { group, reason: "it could not be stopped", failures: 1, cleanups };
      machine.kill(true);
      return machine.startAfter(fault.down);
    }
  }
}

/** Restores the carrier of every machine whose client cables were pulled. */
export function plugAll({ machines }: World): void {
  for (const { sensors } of machines) {
    if (sensors.readings.unplugged) sensors.set({ unplugged: false });
  }
}
