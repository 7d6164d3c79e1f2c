/** The problems of a volume's scheduled backups. */
import type { Problem } from "../health_types.ts";
import type { VolumeStatus } from "../types.ts";
import { problem, remedy, run } from "./problem.ts";
import type { Survey } from "./survey.ts";

/** Returns the problems that the responsible node reports. */
export function backupProblems(survey: Survey, { name }: VolumeStatus): Problem[] {
  const backUp = (node: string) => run(node, "Make a backup", `bascule backup run ${name}`);
  const late = (code: "backup-failed" | "backup-overdue", summary: string) =>
    survey.reports(code, name).map(({ node }) =>
      problem(code, "volume", name, {
        at: node,
        summary,
        consequence: "Recent changes are not backed up",
        remedies: [remedy("Run the backup manually, which shows the cause", backUp(node))],
      })
    );
  return [
    ...late("backup-failed", `The last backup of volume ${name} failed`),
    ...late("backup-overdue", `Volume ${name} has not been backed up for twice its interval`),
    ...survey.reports("backup-damaged", name).map(({ node, detail }) =>
      problem("backup-damaged", "volume", name, {
        at: node,
        summary: `These backups of volume ${name} are damaged: ${detail}`,
        consequence: "They cannot be restored",
        remedies: [remedy(
          "Check the repository's disk. A new backup replaces damaged data that the volume still has",
          backUp(node),
          run(node, "Verify the backups", `bascule backup verify ${name}`),
        )],
      })
    ),
  ];
}
