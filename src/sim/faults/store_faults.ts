/** Faults of a snapshot store. None of them excuses an outage of the volume. */
import { EIO } from "../hardware/disk.ts";
import type { Machine } from "../machine/machine.ts";
import type { Fault, Undo } from "./faults.ts";

/** The milliseconds for which an agent is down when its store is removed or added again. */
const RESTART = 200;

/** Carries out the fault on a machine whose agent runs. */
export function harmStore(machine: Machine, fault: Fault & { fault: "store" }, undo: Undo): void {
  const store = machine.disks.get(fault.volume)?.store;
  if (!store) return;
  const configure = (isConfigured: boolean) => {
    store.isConfigured = isConfigured;
    if (machine.agent === null) return;
    machine.kill(false);
    undo(RESTART, () => machine.agent ?? machine.start());
  };
  switch (fault.how) {
    case "damaged":
      return store.damage(fault.amount);
    case "absent":
      configure(false);
      return undo(fault.for, () => configure(true));
    case "slow":
      store.latency = fault.amount * machine.world.options.deadtime;
      break;
    case "hung":
      store.hangs = true;
      break;
    case "broken":
      store.errno = EIO;
  }
  undo(fault.for, () => store.repair());
}
