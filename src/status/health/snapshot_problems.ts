/** The problems of a volume's snapshots. */
import { shellLine } from "../../base/quote.ts";
import { RESTORE_MARK } from "../../snapshot/names.ts";
import type { Problem } from "../health_types.ts";
import type { VolumeStatus } from "../types.ts";
import { confirmed, manual, problem, remedy, restart, run } from "./problem.ts";
import type { Survey } from "./survey.ts";

/** Returns the problems of the stores on all nodes. */
export function snapshotProblems(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const list = (node: string) => run(node, "List the snapshots", `bascule snapshot list ${name}`);
  return [
    ...unfinishedRollback(survey, volume),
    ...survey.reports("snapshot-store-failed", name).map(({ node, detail, cause }) =>
      problem("snapshot-store-failed", "volume", name, {
        at: node,
        summary: `The snapshot store of volume ${name} on ${node} cannot be used`,
        details: [detail],
        consequence: `${node} has no snapshots of the volume and cannot take any`,
        remedies: cause === "locked-after-exit"
          ? [remedy(
            "Open the store again when its disk responds",
            manual(node, "Repair the disk of the store"),
            restart(node),
          )]
          : [
            remedy(
              "If the store is missing or not initialized, create it",
              run(node, "Create the store", `bascule volume create ${name} --store`),
            ),
            remedy(
              "If the store was slow or had I/O errors, the agent tries it again every 30 seconds",
              manual(node, "Check the disk of the store"),
            ),
            remedy(
              "If the path leads to other data, nothing was written there",
              manual(node, "Correct the path of the store"),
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
        summary: `A snapshot of volume ${name} was lost on ${node}`,
        details: [detail],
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

function unfinishedRollback(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  return survey.reports("rollback-unfinished", name).slice(0, 1).map(({ node, values }) => {
    const [source = ""] = values ?? [];
    const active = survey.groupOf(volume)?.owner ?? node;
    const consequence = "The volume is a mixture of two states, so its group cannot be started";
    if (source.startsWith(RESTORE_MARK)) {
      const id = source.slice(RESTORE_MARK.length);
      const restore = confirmed(active, "Restore", `bascule backup restore ${name} ${id}`);
      return problem("rollback-unfinished", "volume", name, {
        summary: `The restore of volume ${name} from backup ${id} has not finished`,
        consequence,
        remedies: [remedy("If the restore was interrupted, repeat it", restore)],
      });
    }
    const command = shellLine("bascule", "snapshot", "rollback", name, source);
    return problem("rollback-unfinished", "volume", name, {
      summary: `The rollback of volume ${name} to snapshot ${source} has not finished`,
      consequence,
      remedies: [
        remedy(
          "If the rollback was interrupted, repeat it",
          confirmed(active, "Roll back", command),
        ),
        remedy(
          "If neither node has a usable snapshot, use an image of the volume",
          confirmed(active, "Abandon the rollback", `${command} --abandon`),
          manual(active, "Write the image to the volume"),
        ),
      ],
    });
  });
}
