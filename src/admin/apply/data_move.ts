/** The steps of a copy from the origin that the command follows instead of merely ordering them. */
import { CommandError } from "../../base/exit.ts";
import { listed } from "../../base/format.ts";
import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import { reportedHealth } from "../../status/health/health.ts";
import { type RehearsalResult, resultText } from "../../status/rehearsal_status.ts";
import type { Job } from "./job.ts";
import type { Ports } from "./ports.ts";
import type { Step } from "./steps.ts";
import { Harmed, TimedOut, Watch } from "./watch.ts";

const REPORT_INTERVAL_MS = 2_000;
/** The agents need a few heartbeats to learn that the end of the resync allows a failover. */
const READINESS_MS = 20_000;

/** Copies the data while the services run, and shows the progress. */
export async function copyData(
  { nodes, now, pause, say }: Ports,
  step: Extract<Step, { action: "copy-data" }>,
): Promise<void> {
  await nodes.order(step.node, step);
  for (let saidAt = now();; await pause()) {
    const [progress = null] = await nodes.probe(step.node, { action: "copy-progress" });
    if (progress === null) return;
    if (now() - saidAt < REPORT_INTERVAL_MS) continue;
    saidAt = now();
    say(`${step.volume}: ${progress}`);
  }
}

/** Waits for the first resync, rehearses the group, and reports what would prevent a failover. */
export async function confirmFailover(
  ports: Ports,
  job: Job,
  { node, group, originals }: Extract<Step, { action: "confirm-failover" }>,
): Promise<void> {
  const { target, target: { config }, survey } = job;
  const watch = new Watch(ports, survey);
  const settings = config.groups.find(({ name }) => name === group)!;
  const volumes = config.volumes.filter(({ name }) => ownVolumes(settings).includes(name));
  await watch.resync(target, volumes.map(({ name }) => name));
  const kept = `The original data stays in ${listed(originals)} on ${node}`;
  const { owner, reason, doubt } = await readinessOf(ports, job, group);
  const passive = settings.candidates.filter((each) => each !== owner);
  if (owner === "") {
    throw new CommandError(
      `group ${group} is not running. Run "bascule explain ${group}". ${kept}`,
    );
  }
  if (reason !== null) return ports.say(`Group ${group} CANNOT fail over: ${reason}. ${kept}.`);
  const proofs: string[] = [];
  for (const each of volumes.every(({ snapshots }) => snapshots) ? passive : []) {
    const result = await rehearse(ports, watch, each, group);
    const proof = resultText({ group, source: "snapshot" }, each, result).replace(/\.?$/, ".");
    proofs.push(proof);
    if (result.outcome !== "failed") continue;
    const verdict = `group ${group} runs on ${owner}, but would NOT start on ${each}`;
    throw new CommandError([verdict, proof, ...result.output ?? []].join("\n"));
  }
  const caveat = doubt === undefined ? "" : ` It might not work there: ${doubt}.`;
  const advice = job.choices.drills ? "" : ` To test it, run "bascule drill ${group}".`;
  ports.say(
    `Group ${group} runs on ${owner}, and is untested on ${listed(passive)}.${caveat}${advice}`,
  );
  for (const proof of proofs) ports.say(proof);
  ports.say(`${kept}. No service uses it. Delete it when you no longer need it.`);
}

async function readinessOf(ports: Ports, { survey }: Job, group: string) {
  let found = {
    owner: "",
    reason: "it is not running" as string | null,
    doubt: undefined as string | undefined,
  };
  const timeout = Math.min(ports.timeout, READINESS_MS);
  await new Watch({ ...ports, timeout }, survey).until((statuses) => {
    const active = statuses.find(({ node, groups }) =>
      groups.some((it) => it.name === group && it.owner === node && it.state === "running")
    );
    const own = active && reportedHealth(active).failover.find((it) => it.group === group);
    const reason = own?.ready ? null : own?.reason ?? "its agent does not report it as ready";
    found = { owner: active?.node ?? "", reason, doubt: own?.doubt };
    return found.reason === null ? undefined : `group ${group} cannot fail over: ${found.reason}`;
  }).catch((error) => {
    if (!(error instanceof TimedOut)) throw error;
  });
  return found;
}

async function rehearse(
  { nodes }: Ports,
  watch: Watch,
  node: string,
  group: string,
): Promise<RehearsalResult> {
  const command = { type: "rehearse", group, source: "snapshot", id: crypto.randomUUID() } as const;
  let result: RehearsalResult | undefined;
  try {
    await nodes.order(node, { action: "command", command });
    await watch.until(
      ([status]) => {
        const { latest } = status!.rehearsals?.find((it) => it.latest?.id === command.id) ?? {};
        result = latest === undefined ? { outcome: "interrupted" } : latest.result;
        return result
          ? undefined
          : `the rehearsal on ${node} is running: ${latest!.steps.at(-1) ?? ""}`;
      },
      false,
      [node],
    );
    return result!;
  } catch (error) {
    if (!(error instanceof CommandError) || error instanceof Harmed) throw error;
    return {
      outcome: error instanceof TimedOut ? "interrupted" : "impossible",
      reason: error.message,
    };
  }
}
