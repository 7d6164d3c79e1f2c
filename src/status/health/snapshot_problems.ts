/** The problems of a volume's snapshot stores. None of them affects the volume itself. */
import type { Problem } from "../health_types.ts";
import type { VolumeStatus } from "../types.ts";
import { manual, problem, remedy, restart, run } from "./problem.ts";
import type { Survey } from "./survey.ts";

/** Returns the problems of the stores on all nodes. */
export function snapshotProblems(survey: Survey, { name }: VolumeStatus): Problem[] {
  const list = (node: string) => run(node, "List the snapshots", `bascule snapshot list ${name}`);
  return [
    ...survey.reports("snapshot-store-failed", name).map(({ node, detail }) =>
      problem("snapshot-store-failed", "volume", name, {
        at: node,
        summary: `The snapshot store of volume ${name} on ${node} cannot be used: ${detail}`,
        consequence: `${node} has no snapshots of the volume and cannot take any`,
        remedies: [
          remedy(
            "If the store is missing or not initialized, create it",
            run(node, "Create the store", `bascule volume create ${name} --store`),
            restart(node),
          ),
          remedy(
            "If the store was slow or had I/O errors, the agent tries it again every 30 seconds",
            manual(node, "Check the disk of the store"),
          ),
        ],
      })
    ),
    ...survey.reports("snapshot-store-filling", name).map(({ node }) =>
      problem("snapshot-store-filling", "volume", name, {
        at: node,
        summary: `The snapshot store of volume ${name} on ${node} is more than 80 % full`,
        consequence: "When it is full, the oldest snapshots are dropped",
        remedies: [remedy(
          "Delete the snapshots that you no longer need",
          list(node),
          manual(node, `Run "bascule snapshot delete ${name} NAME" for each of them`),
        )],
      })
    ),
    ...survey.reports("snapshot-lost", name).map(({ node, detail }) =>
      problem("snapshot-lost", "volume", name, {
        at: node,
        summary: `Volume ${name}: ${detail}`,
        consequence: `That snapshot can no longer be read on ${node}`,
        remedies: [remedy(
          "Check which snapshots remain. Creating a new one clears this problem",
          list(node),
          run(node, "Create a snapshot", `bascule snapshot create ${name}`),
        )],
      })
    ),
  ];
}
