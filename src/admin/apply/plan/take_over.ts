/** Plans the take-over of the units, mounts and addresses that the operating system runs. */
import { mountOf } from "../../../config/groups/mounts.ts";
import type { HostFacts, Taken } from "../facts.ts";
import type { Step } from "../steps.ts";
import { uncontrolled } from "./interruptions.ts";
import { lastPassSteps, takenDirectories } from "./origin.ts";
import { type Situation, step } from "./situation.ts";

/** Units come first, because they use the mounts and the addresses. */
export function takenResources(situation: Situation): Taken[] {
  return situation.hosts.flatMap((host) => [
    // A service that an agent already controls is only disabled, because that agent may be running it.
    ...host.services.toReversed().flatMap(({ id, enabled, active }) => {
      const wasRunning = active && uncontrolled(situation, host, [id]).length > 0;
      return enabled || wasRunning ? [{ node: host.node, id, wasRunning }] : [];
    }),
    ...(host.status === null ? host.addresses ?? [] : []).map((id) => ({
      node: host.node,
      id,
      wasRunning: true,
    })),
    ...mountsOn(situation, host),
  ]).concat(situation.hosts.flatMap(({ node }) => takenDirectories(situation, node)));
}

/** Includes what an interrupted run has taken, unless the cluster has been running it since. */
export function takenSoFar(situation: Situation): Taken[] {
  const { hosts, status } = situation;
  const running = status?.groups.filter(({ state }) => state === "running")
    .flatMap(({ resources }) => resources).map(({ id }) => id);
  // Originals stay aside until their run has ended, so its undo must still return them.
  const hasCopy = situation.unfinished?.taken?.some(({ isCopy }) => isCopy);
  const earlier = hosts.flatMap(({ pending }) => pending?.taken ?? []).filter(({ id }) =>
    hasCopy || !running?.includes(id)
  );
  const byPlace = Map.groupBy(
    [...earlier, ...takenResources(situation)],
    ({ node, id }) => `${node} ${id}`,
  );
  // The way back has the reverse order, and the data must return before any unit starts.
  return [...byPlace.values()].map(([first]) => first!)
    .sort((one, other) => Number(one.isCopy ?? false) - Number(other.isCopy ?? false));
}

/** An inner mount precedes the one that contains it. */
function mountsOn({ config }: Situation, { node, replicas }: HostFacts): Taken[] {
  return replicas.filter(({ disk }) => "isMounted" in disk)
    .map(({ volume }) => ({
      node,
      id: mountOf(config.groups, volume)!.id,
      wasRunning: true,
      volume,
    }))
    .sort((one, other) => other.id.length - one.id.length);
}

/** One step for each resource. */
export function takeOverSteps(situation: Situation): Step[] {
  return takenResources(situation).flatMap((taken) => {
    if (taken.isCopy) return lastPassSteps(situation, taken);
    const { node, id, wasRunning: stops } = taken;
    const interrupts = uncontrolled(situation, situation.host(node)!, stops ? [id] : []);
    return step(node, { action: "take-over", service: id, stops }, interrupts);
  });
}
