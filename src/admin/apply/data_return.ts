/**
 * Returns copied data to the origin after a failure in a running cluster, or after the loss of a node.
 * The services may have written to the volume, on any node, so the originals return only with the
 * content of a proven replica.
 */
import { CommandError } from "../../base/exit.ts";
import { listed } from "../../base/format.ts";
import { parseConfig } from "../../config/parse.ts";
import { isStoppedByOperator } from "../../status/health/survey.ts";
import { Execution } from "./executor.ts";
import type { Taken } from "./facts.ts";
import { type Job, planAgain } from "./job.ts";
import { loneReturn } from "./plan/lone_return.ts";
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

/** Returns what the origins have taken back, which is nothing unless another node is lost. */
export async function returnWithoutLostNodes(ports: Ports, failed: Job): Promise<readonly Taken[]> {
  const [{ nodes }, { target, choices }] = [ports, failed];
  const { taken = [], isSetUp = false, previous } = failed.plan.pending;
  if (copiesToReturn(failed).length === 0) return [];
  const lost: string[] = [];
  for (const { node } of failed.survey.hosts) await nodes.status(node).catch(() => lost.push(node));
  if (lost.length === 0 || lost.length === failed.survey.hosts.length) return [];
  nodes.skip(lost);
  const plan = async () =>
    loneReturn(new Situation(target, await nodes.survey(target), choices), taken, isSetUp);
  const first = await plan();
  if (first === undefined) return [];
  ports.say(`Returning the data without ${listed(lost)}, because no other node has served it`);
  const execution = new Execution(ports, failed);
  await execution.perform(first.retirements);
  // An agent may have begun to serve the volume before it stopped.
  const proven = await plan();
  if (proven === undefined) {
    await execution.perform(first.retirements.map((it) => ({ ...it, action: "start-agent" })));
    return [];
  }
  await execution.perform([...proven.dissolutions, ...giveBackSteps(proven.returned)]);
  if (!isSetUp && previous !== null) await restoreFiles(ports, failed, previous);
  return proven.returned;
}

/** An agent that restarts with the rejected file would stop the units as stray copies. */
async function restoreFiles({ nodes }: Ports, { target }: Job, text: string): Promise<void> {
  const config = parseConfig(text, target.config.file, target.config.paths).config!;
  for (const { node } of (await nodes.survey({ config, text })).hosts) {
    for (const action of ["replace-files", "keep-files"] as const) {
      await nodes.order(node, { action });
    }
  }
}
