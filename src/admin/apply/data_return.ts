/**
 * Returns copied data to the origin after a failure in a running cluster, or after the loss of a node.
 * The services may have written to the volume, on any node, so the originals return only with the
 * content of a proven replica.
 */
import { CommandError } from "../../base/exit.ts";
import { listed } from "../../base/format.ts";
import { parseConfig } from "../../config/parse.ts";
import type { Config } from "../../config/types.ts";
import { isStoppedByOperator } from "../../status/health/survey.ts";
import { Execution } from "./executor.ts";
import type { Taken } from "./facts.ts";
import { type Job, planAgain } from "./job.ts";
import { copiesToReturn, doubtsAboutReturn, returnSteps } from "./plan/copy_return.ts";
import { loneReturn } from "./plan/lone_return.ts";
import { giveBackSteps } from "./plan/release.ts";
import { groupOfVolume, Situation } from "./plan/situation.ts";
import type { Ports } from "./ports.ts";
import { checkKeeper } from "./release_checks.ts";
import type { Step } from "./steps.ts";
import { Watch } from "./watch.ts";

/** The copies that the undo of a job returns. */
export function copiesOf({ target, plan }: Job): Taken[] {
  return copiesToReturn(target.config, plan.pending);
}

/** Stops the groups, while the agents can still prove that the origin has every write. */
export async function stopCopiedGroups(ports: Ports, job: Job): Promise<string[]> {
  const watch = new Watch(ports, job.survey);
  const proven = [];
  for (const { node, volume } of copiesOf(job)) {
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

/** The steps that follow the return to the previous configuration. */
export async function stepsAfterReturn(
  ports: Ports,
  failed: Job,
  previous: Config,
  proven: readonly string[],
): Promise<Step[]> {
  const { target, choices, plan: { pending } } = failed;
  const copies = copiesOf(failed);
  if (copies.length === 0) {
    return returnSteps(new Situation(target, failed.survey, choices), pending, previous);
  }
  await new Watch(ports, failed.survey).until((all) =>
    all.flatMap((it) => it.volumes).filter(({ name }) => copies.some((it) => it.volume === name))
      .map(({ name }) => `volume ${name} is still open`)[0]
  );
  // A node obeys orders for the configuration of its latest survey.
  const { survey } = await planAgain(ports, failed, target, choices);
  const situation = new Situation(target, survey, choices);
  const unproven = copies.filter(({ volume }) => !proven.includes(volume!));
  if (doubtsAboutReturn(situation, unproven).length > 0) {
    throw new CommandError(
      `it is unknown which replica of volume ${listed(unproven.map((it) => it.volume!))} is the ` +
        "newest, so the originals stay aside. Apply the edit again",
    );
  }
  return returnSteps(situation, pending, previous);
}

/** Returns what the origins have taken back, which is nothing unless another node is lost. */
export async function returnWithoutLostNodes(ports: Ports, failed: Job): Promise<readonly Taken[]> {
  const [{ nodes }, { target, choices }] = [ports, failed];
  const { taken = [], isSetUp = false, previous } = failed.plan.pending;
  if (copiesOf(failed).length === 0) return [];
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
