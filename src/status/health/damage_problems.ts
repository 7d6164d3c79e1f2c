/** The problems of lost and mismatched blocks, of disks with errors, and of scrubs that do not run. */
import { count } from "../../base/format.ts";
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";
import type { Problem } from "../health_types.ts";
import { errorCounts } from "../integrity.ts";
import type { VolumeStatus } from "../types.ts";
import { confirmed, destructive, manual, problem, remedy, run } from "./problem.ts";
import type { Survey } from "./survey.ts";

export function damageProblems(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  return [
    ...lostData(survey, volume),
    ...mismatch(survey, volume),
    ...diskErrors(survey, volume),
    ...survey.reports("scrub-overdue", name).slice(0, 1).map(({ node }) =>
      problem("scrub-overdue", "volume", name, {
        summary: `The scheduled scrub of volume ${name} is overdue`,
        consequence: "Bad sectors and silent corruption remain undetected",
        remedies: [remedy(
          "A scrub needs two replicas that are in sync, and that both run this version",
          run(node, "Start it, or see why it cannot start", `bascule volume verify ${name}`),
        )],
      })
    ),
  ];
}

function lostData(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  // A replica that has missed writes may list blocks that have been overwritten since.
  const reports = survey.reports("data-lost", name)
    .filter(({ node }) => volume.upToDate.length === 0 || volume.upToDate.includes(node));
  return reports.slice(0, 1).map(({ node, values = [] }) => {
    const [total = 0, ...blocks] = values.map(Number);
    const active = survey.groupOf(volume)?.owner ?? node;
    const repair = `bascule volume repair ${name}`;
    const places = blocks.map((block) => `block ${block} at byte offset ${block * BLOCK_BYTES}`);
    const hasPeer = survey.replicasOf(volume).length > 1;
    const olderCopy = manual(
      active,
      "If the blocks were lost while a replica was out of sync, that replica may have older " +
        `content. To use it instead of zeroes, run "${repair} --keep NODE" with its node`,
    );
    return problem("data-lost", "volume", name, {
      summary: `No up-to-date replica can read ${count(total, "block")} of volume ${name}`,
      details: [places.join(", ") + (total > blocks.length ? ", and more" : "")],
      consequence: "Clients receive an I/O error for these 4 KiB blocks until they are " +
        "overwritten. All other data is served normally",
      remedies: [
        remedy(
          hasPeer
            ? "Bring back any replica that is offline, because it may have the blocks"
            : "Check the disk and its connection, because the errors may be temporary",
          run(active, "Try the blocks again, and list those that remain lost", repair),
        ),
        destructive(
          active,
          "Otherwise, restore the affected files",
          manual(
            active,
            `Find the files. For ext4, run "debugfs -R 'icheck ${blocks.join(" ")}' DEVICE" and ` +
              `"debugfs -R 'ncheck INODE' DEVICE". On any file system, "find DIRECTORY -xdev ` +
              '-type f -exec cat {} + >/dev/null" names the files that cannot be read',
          ),
          ...(hasPeer ? [olderCopy] : []),
          confirmed(active, "Replace the lost blocks with zeroes", `${repair} --zero`),
          manual(active, "Restore those files from a backup"),
        ),
      ],
    });
  });
}

function mismatch(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const reports = survey.reports("checksum-mismatch", name)
    .filter(({ node }) => volume.upToDate.length === 0 || volume.upToDate.includes(node));
  return reports.slice(0, 1).map(({ node, values: [block = "0"] = [] }) => {
    const active = survey.groupOf(volume)?.owner ?? node;
    const repair = `bascule volume repair ${name}`;
    return problem("checksum-mismatch", "volume", name, {
      summary: `Some data of volume ${name} does not match its checksum`,
      details: [`The first affected block is ${block}, at byte offset ${+block * BLOCK_BYTES}`],
      consequence: "Clients may read wrong data, and backups that need these blocks fail",
      remedies: [
        remedy(
          "Bring back any replica that is offline, because it may have the correct data",
          run(active, "Try the blocks again, and list those that remain", repair),
        ),
        destructive(
          active,
          "Otherwise, restore the affected files",
          manual(
            active,
            "If the blocks are also disputed, the other replica may have the correct data. In that " +
              "case, resolve the problem replicas-differ instead",
          ),
          manual(
            active,
            `Find the files of the listed blocks. For ext4, run "debugfs -R 'icheck BLOCK' DEVICE" ` +
              `and "debugfs -R 'ncheck INODE' DEVICE"`,
          ),
          manual(active, "Check those files, and restore the damaged ones from a backup"),
          confirmed(active, "Accept the present content", `${repair} --keep ${active}`),
        ),
      ],
    });
  });
}

function diskErrors(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const hasFailed = (node: string) =>
    survey.reports("disk-failed", name).some((r) => r.node === node);
  const reports = survey.reports("disk-errors", name).filter(({ node }) => !hasFailed(node));
  return reports.map(({ node, values = [] }) => {
    const [unread = 0, corrupt = 0, repaired = 0] = values.map(Number);
    const active = survey.groupOf(volume)?.owner ?? node;
    const scrub = run(active, "Repair any further damage first", `bascule volume verify ${name}`);
    return problem("disk-errors", "volume", name, {
      at: node,
      summary: `The disk of volume ${name} on ${node} has had errors`,
      details: [errorCounts(unread, corrupt, repaired)],
      consequence: "The disk may be failing. A block is lost if no other replica can supply it",
      remedies: [
        remedy(
          "Check the disk",
          ...(survey.replicasOf(volume).length > 1 ? [scrub] : []),
          manual(node, "Check the kernel log and the SMART data, and replace a failing disk"),
        ),
        remedy(
          "If the disk stays in use, clear this warning until its next error",
          run(node, "Clear the errors", `bascule volume repair ${name} --clear-errors`),
        ),
      ],
    });
  });
}
