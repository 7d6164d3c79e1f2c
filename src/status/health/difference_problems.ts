/** The problems that follow when a verification finds that the replicas differ. */
import type { Problem } from "../health_types.ts";
import type { VolumeStatus } from "../types.ts";
import { copyCommand } from "./backup_problems.ts";
import { confirmed, destructive, problem, remedy, run } from "./problem.ts";
import type { Survey } from "./survey.ts";

/**
 * Returns the problems for differing replicas, and for copies that may still contain the damage.
 */
export function differenceProblems(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const suspect = (kind: "backup" | "offsite", copy: string) =>
    survey.reports(`${kind}-suspect`, name).slice(0, 1).map(({ node }) =>
      problem(`${kind}-suspect`, "volume", name, {
        summary: `The ${copy} of volume ${name} may contain damage that was found on a replica`,
        consequence: "A recovery from it could return wrong data",
        remedies: [remedy(
          "Make a new copy, unless a schedule has already begun one",
          run(
            survey.groupOf(volume)?.owner ?? node,
            "Make a copy",
            copyCommand(survey, volume, kind),
          ),
        )],
      })
    );
  return [
    ...unrepaired(survey, volume),
    ...suspect("backup", "newest backup"),
    ...suspect("offsite", "off-site copy"),
  ];
}

/** Both replicas report the difference until it is repaired. */
function unrepaired(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const group = survey.groupOf(volume);
  // The resync of a disk that has failed because of its wrong data will end the difference.
  const hasFailed = survey.reports("disk-failed", name).length > 0;
  const reports = survey.reports("replicas-differ", name)
    .filter(({ values }) => values?.length || !hasFailed);
  return reports.slice(0, 1).map(({ node, values }) => {
    const active = group?.owner ?? node;
    const other = survey.replicasOf(volume).find((each) => each !== active) ?? "the other node";
    if (values?.length) return disputed(name, active, other);
    // An earlier release has recorded the differing blocks merely as dirty.
    return problem("replicas-differ", "volume", name, {
      summary: `A verification has found that the replicas of volume ${name} differ`,
      consequence: "One replica is damaged, and snapshots and backups may contain the damage. " +
        "The next resync keeps the data of the node that is active at that time",
      remedies: [
        destructive(
          other,
          `If the data on ${active} is correct, overwrite the differing blocks on ${other}`,
          run(active, "Repair the replica", `bascule volume verify ${name} --repair`),
        ),
        destructive(
          active,
          `If the data on ${other} is correct, overwrite the differing blocks on ${active}`,
          run(
            active,
            `Make ${other} the active node`,
            `bascule move ${group?.name ?? "GROUP"} ${other}`,
          ),
        ),
      ],
    });
  });
}

function disputed(name: string, active: string, other: string): Problem {
  const repair = `bascule volume repair ${name}`;
  const keep = (right: string, wrong: string) =>
    destructive(
      wrong,
      `If the data on ${right} is correct, overwrite the differing blocks on ${wrong}`,
      confirmed(active, "Repair the replica", `${repair} --keep ${right}`),
    );
  return problem("replicas-differ", "volume", name, {
    summary: `The replicas of volume ${name} differ, and you must choose which is right`,
    details: [
      `"${repair}" on ${active} lists the blocks`,
      "The event verify-differs reports whether one version matches a checksum",
    ],
    consequence: "One replica is damaged, and snapshots and backups may contain the damage. " +
      "Clients read the version of the active node, and both versions are kept until you choose",
    remedies: [keep(active, other), keep(other, active)],
  });
}
