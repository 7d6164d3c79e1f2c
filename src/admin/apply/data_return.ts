/**
 * Returns copied data to the origin after a failure in a running cluster. The services may have written
 * to the volume, on any node, so the originals return only with the content of a proven replica.
 */
import { CommandError } from "../../base/exit.ts";
import { isStoppedByOperator } from "../../status/health/survey.ts";
import type { Taken } from "./facts.ts";
import { type Job, planAgain } from "./job.ts";
import { dissolutionSteps, erasureSteps, giveBackSteps } from "./plan/release.ts";
import { sidesOf, stateOf } from "./plan/sides.ts";
import { groupOfVolume, Situation } from "./plan/situation.ts";
import type { Ports } from "./ports.ts";
import { checkKeeper } from "./release_checks.ts";
import type { Step } from "./steps.ts";
import { Watch } from "./watch.ts";

/** The copies to return. A unit whose disk was adopted stays down, and so the copies stay too. */
export function copiesToReturn({ target, plan: { pending: { taken = [] } } }: Job): Taken[] {
  const volumes = taken.filter(({ volume }) => volume !== undefined);
  return volumes.every((it) => it.isCopy && groupOfVolume(target.config, it.volume!))
    ? volumes
    : [];
}

/** Stops the groups, while the agents can still prove that the origin has every write. */
export async function stopCopiedGroups(ports: Ports, job: Job): Promise<string[]> {
  const watch = new Watch(ports, job.survey);
  const proven = [];
  for (const { node, volume } of copiesToReturn(job)) {
    const { name: group } = groupOfVolume(job.target.config, volume!)!;
    const statuses = await watch.until(() => undefined);
    if (!statuses.flatMap(({ volumes }) => volumes).some(({ name }) => name === volume)) continue;
    await checkKeeper(ports, job, node, [volume!]);
    const via = statuses.find(({ groups }) => groups.some(({ name }) => name === group))!.node;
    await ports.nodes.order(via, { action: "command", command: { type: "stop", group } });
    await watch.until((all) =>
      all.flatMap(({ groups }) => groups).filter(({ name }) => name === group).every((it) =>
          isStoppedByOperator(it) &&
          it.resources.every(({ kind, state }) => kind === "volume" || state === "stopped")
        )
        ? undefined
        : `group ${group} has not stopped yet`
    );
    await checkKeeper(ports, job, node, [volume!]);
    proven.push(volume!);
  }
  return proven;
}

/** The steps that follow the return to the previous configuration, before and after those of the units. */
export async function dataReturnSteps(
  ports: Ports,
  failed: Job,
  proven: readonly string[],
): Promise<{ before: Step[]; after: Step[] }> {
  const copies = copiesToReturn(failed);
  if (copies.length === 0) return { before: [], after: [] };
  const { target, choices } = failed;
  const volumes = target.config.volumes.filter((it) => copies.some((c) => c.volume === it.name));
  await new Watch(ports, failed.survey).until((all) =>
    all.flatMap((it) => it.volumes).filter(({ name }) => volumes.some((it) => it.name === name))
      .map(({ name }) => `volume ${name} is still open`)[0]
  );
  // A node obeys orders for the configuration of its latest survey.
  const { survey } = await planAgain(ports, failed, target, choices);
  const situation = new Situation(target, survey, choices);
  const unproven = volumes.find((it) =>
    !proven.includes(it.name) && sidesOf(situation, it).some((side) => stateOf(side) === "served")
  );
  if (unproven !== undefined) {
    throw new CommandError(
      `it is unknown which replica of volume ${unproven.name} is the newest, so the originals stay ` +
        "aside. Apply the edit again",
    );
  }
  const keeperOf = (name: string) => copies.find(({ volume }) => volume === name)!.node;
  const dissolutions = volumes.flatMap((volume) =>
    [false, true].flatMap((isKeeper) =>
      dissolutionSteps(situation, keeperOf(volume.name), [volume], isKeeper)
    )
  );
  return {
    before: [...dissolutions, ...giveBackSteps(copies)],
    after: erasureSteps(dissolutions, copies),
  };
}
