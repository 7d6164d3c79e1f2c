/** Carries out the step that copies the files of a new group's services from their origin to a node. */
import { type Job, planAgain } from "./job.ts";
import type { Ports } from "./ports.ts";
import type { Step } from "./steps.ts";

/** Only a new survey shows what the installation has created, and makes the origin send it. */
export async function copyServiceFiles(
  ports: Ports,
  job: Job,
  step: Extract<Step, { action: "copy-service-files" }>,
): Promise<void> {
  const { nodes } = ports;
  const { survey } = await planAgain(ports, job, job.target, job.choices);
  const { trees = [], copied = [] } = survey.hosts.find((it) => it.node === step.node)
    ?.preparation ?? {};
  for (const { origin, group, path } of trees) {
    for (let base64: string | null = ""; base64 !== null;) {
      base64 = (await nodes.probe(origin, { action: "read-tree", group, path }))[0] ?? null;
      await nodes.order(step.node, { action: "write-tree", path, base64 });
    }
  }
  // The records come first, because a repeated run has no step for files that are already equal.
  for (const { origin, ...record } of copied) {
    for (const node of [origin, step.node]) {
      await nodes.order(node, { action: "record-copied", ...record });
    }
  }
  await nodes.order(step.node, step);
}
