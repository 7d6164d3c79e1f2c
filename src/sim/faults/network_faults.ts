/** Faults in the network between machines. */
import type { Network } from "../hardware/network.ts";
import type { Fault, RoutePattern, Undo } from "./faults.ts";

/** Breaks the network, or repairs what was broken. */
export function disturb(
  network: Network,
  fault: Extract<Fault, { readonly routes: readonly RoutePattern[] }>,
  undo: Undo,
): void {
  const routes = network.routes(fault.routes);
  switch (fault.fault) {
    case "cut":
      network.cut(routes);
      return undo(fault.for, () => network.repair(routes));
    case "narrow":
      network.narrow(routes, true);
      return undo(fault.for, () => network.narrow(routes, false));
    case "weather": {
      const { loss, duplication, delay } = fault;
      const weather = { loss, duplication, delay };
      network.setConditions(routes, weather);
      return undo(fault.for, () => network.clear(routes, weather));
    }
    case "heal":
      if (fault.routes.length === 0) return network.repair(network.routes(["*-*"]), true);
      return network.repair(routes, true);
  }
}
