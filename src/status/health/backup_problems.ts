/** The problems of a volume's scheduled backups and of its off-site copy. */
import type { Code } from "../../explanations/problem_codes.ts";
import type { Problem, Remedy } from "../health_types.ts";
import type { VolumeStatus } from "../types.ts";
import { confirmed, manual, problem, remedy, run } from "./problem.ts";
import type { Survey } from "./survey.ts";

/** Returns the problems that the responsible nodes report. */
export function backupProblems(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const backUp = (node: string) =>
    run(node, "Make a backup", copyCommand(survey, volume, "backup"));
  const unless = (code: Code, failure: Code) =>
    code === failure && survey.reports(code, name).length === 1
      ? ", unless the other data node can copy them"
      : "";
  // A refused destination explains the failures of its node.
  const unexplained = (code: Code, ...causes: Code[]) =>
    survey.reports(code, name).filter(({ node }) =>
      !causes.some((cause) => survey.reports(cause, name).some((each) => each.node === node))
    );
  const late = (code: "backup-failed" | "backup-overdue", summary: string) =>
    unexplained(code, "backup-missing", "backup-foreign").map(({ node }) =>
      problem(code, "volume", name, {
        at: node,
        summary: code === "backup-failed" ? `${summary} on ${node}` : summary,
        consequence: `Recent changes are not backed up${unless(code, "backup-failed")}`,
        remedies: [remedy("Run the backup manually, which shows the cause", backUp(node))],
      })
    );
  const stale = (code: "offsite-failed" | "offsite-overdue", summary: string) =>
    unexplained(code, "offsite-missing").map(({ node }) =>
      problem(code, "volume", name, {
        at: node,
        summary: code === "offsite-failed" ? `${summary} on ${node}` : summary,
        consequence: `If this site is lost, recent changes are lost with it${
          unless(code, "offsite-failed")
        }`,
        remedies: [remedy(
          "Update the copy manually, which shows the cause",
          run(node, "Show the age of the copy", `bascule offsite status ${name}`),
          run(node, "Update the copy", `bascule offsite run ${name}`),
        )],
      })
    );
  return [
    ...refusedDestinations(survey, name),
    ...unmatchedCopies(survey, volume),
    ...wrongKeys(survey, name),
    ...restoreTestProblems(survey, name),
    ...stale("offsite-failed", `The last update of the off-site copy of volume ${name} failed`),
    ...stale("offsite-overdue", `The off-site copy of volume ${name} is out of date`),
    ...late("backup-failed", `The last backup of volume ${name} failed`),
    ...late("backup-overdue", `Volume ${name} has not been backed up for twice its interval`),
    ...survey.reports("backup-damaged", name).map(({ node, detail }) =>
      problem("backup-damaged", "volume", name, {
        at: node,
        summary: `Some backups of volume ${name} are damaged`,
        details: [detail],
        consequence: "They cannot be restored completely",
        remedies: [remedy(
          "Check the repository's disk, and make a new backup. The damaged ones expire as usual",
          backUp(node),
          run(node, "Verify the backups", `bascule backup verify ${name}`),
        )],
      })
    ),
  ];
}

/**
 * Returns the command that makes a new copy. A backup needs `--group` to capture several volumes at
 * the same moment, whereas an off-site update always does so.
 */
export function copyCommand(
  survey: Survey,
  volume: VolumeStatus,
  kind: "backup" | "offsite",
): string {
  const volumes = survey.groupOf(volume)?.resources.filter(({ id }) => id.startsWith("volume:"));
  const scope = kind === "backup" && (volumes?.length ?? 0) > 1 ? " --group" : "";
  return `bascule ${kind} run ${volume.name}${scope}`;
}

function unmatchedCopies(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const unmatched = (kind: "backup" | "offsite", copies: string, consequence: string) =>
    survey.reports(`${kind}-unmatched`, name).slice(0, 1).map(({ node }) =>
      problem(`${kind}-unmatched`, "volume", name, {
        summary: `The ${copies} of volume ${name} and the rest of its group are not of one moment`,
        consequence,
        remedies: [remedy(
          "Copy all volumes of the group together",
          run(
            survey.groupOf(volume)?.owner ?? node,
            "Make a set",
            copyCommand(survey, volume, kind),
          ),
        )],
      })
    );
  return [
    ...unmatched("backup", "newest backups", "A recovery needs an older set, if there is one"),
    ...unmatched("offsite", "off-site copies", "Data that spans the volumes may be unusable"),
  ];
}

function refusedDestinations(survey: Survey, name: string): Problem[] {
  const refused = (code: Code, summary: string, remedies: (node: string) => Remedy[]) => {
    const nodes = survey.reports(code, name).map(({ node }) => node).sort();
    const consequence = `No further copies are made on ${nodes.join(" or ")}`;
    return nodes.slice(0, 1).map((node) =>
      problem(code, "volume", name, { summary, consequence, remedies: remedies(node) })
    );
  };
  const accept = (node: string, kind: string, text: string) =>
    remedy(text, confirmed(node, "Accept the location as it is", `bascule ${kind} accept ${name}`));
  const recover = (node: string, command: string) =>
    remedy(
      "Make the original location available again",
      manual(node, "Mount the file system of the location, or recover its files"),
      run(node, "Examine the location", command),
    );
  return [
    ...refused(
      "backup-missing",
      `Backups of volume ${name} have vanished from the repository`,
      (node) => [
        recover(node, `bascule backup check ${name}`),
        accept(node, "backup", "If the backups are permanently lost, continue without them"),
      ],
    ),
    ...refused(
      "backup-foreign",
      `The repository of volume ${name} belongs to another cluster or to an earlier installation`,
      (node) => [
        remedy(
          "If the other cluster still exists, use a different repository",
          manual(node, `Change "to" in [volumes.${name}.backup], and run "bascule apply"`),
        ),
        accept(
          node,
          "backup",
          "If this cluster replaces the former owner, take the repository over",
        ),
      ],
    ),
    ...refused("offsite-missing", `The off-site copy of volume ${name} has vanished`, (node) => [
      recover(node, `bascule offsite run ${name}`),
      accept(node, "offsite", "If the copy is permanently lost, start a new one"),
    ]),
  ];
}

function wrongKeys(survey: Survey, name: string): Problem[] {
  return survey.reports("backup-key-wrong", name).map(({ node }) =>
    problem("backup-key-wrong", "volume", name, {
      at: node,
      summary: `The backup key of volume ${name} on ${node} is missing, wrong or unreadable`,
      consequence: `${node} can neither make nor restore backups`,
      remedies: [remedy(
        "Install the key of the repository, or create one for a new repository",
        manual(
          node,
          `Correct key_file or its file. "bascule backup check ${name}" shows what is wrong`,
        ),
      )],
    })
  );
}

function restoreTestProblems(survey: Survey, name: string): Problem[] {
  return (["restore-test-failed", "restore-test-overdue"] as const).flatMap((code) =>
    survey.reports(code, name).map(({ node }) =>
      problem(code, "volume", name, {
        at: node,
        summary: code === "restore-test-failed"
          ? `The last restore test of volume ${name} failed on ${node}`
          : `No restore test of volume ${name} has passed for twice its interval`,
        consequence: "The newest backup may not be usable",
        remedies: [remedy(
          "Run the test manually, which shows the cause",
          run(node, "Test the newest backup", `bascule backup test ${name}`),
        )],
      })
    )
  );
}
