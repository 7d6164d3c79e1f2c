/** The checks that must pass before the operating system of a node takes data and services back. */
import { CommandError } from "../../base/exit.ts";
import type { Job } from "./job.ts";
import { doubtAbout } from "./plan/release.ts";
import { Situation } from "./plan/situation.ts";
import type { Ports } from "./ports.ts";
import type { Step } from "./steps.ts";
import { Watch } from "./watch.ts";

/** Waits for the proof that a node has every write. It may still be taking over a group. */
export async function checkKeeper(
  ports: Ports,
  job: Job,
  node: string,
  names: readonly string[],
): Promise<void> {
  const { target, choices, survey } = job;
  const volumes = target.config.volumes.filter(({ name }) => names.includes(name));
  const doubt = async () => {
    const situation = new Situation(target, await ports.nodes.survey(target), choices);
    return volumes.flatMap((volume) => doubtAbout(situation, volume, node) ?? [])[0];
  };
  await new Watch(ports, survey).until(doubt, false, []);
  // The next steps destroy the evidence, which a repeated run must do without.
  for (const host of survey.hosts) {
    await ports.nodes.order(host.node, { action: "name-keeper", keeper: node });
  }
}

/** Throws if one of these steps would start a second copy, because an agent has failed to stop one. */
export async function checkStopped(
  { nodes }: Ports,
  { target }: Job,
  steps: readonly Step[],
): Promise<void> {
  for (const { node, services, strays } of (await nodes.survey(target)).hosts) {
    for (const id of [...services.filter(({ active }) => active).map(({ id }) => id), ...strays]) {
      const starts = steps.filter((each) => "service" in each && each.service === id);
      if (starts.length === 0 || starts.some((each) => each.node === node)) continue;
      throw new CommandError(`${id} is still running on ${node}. Stop it`);
    }
  }
}
