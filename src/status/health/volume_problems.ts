/** The problems of a volume: its disks, its replication, split brain and redundancy. */
import type { VolumeStatus } from "../types.ts";
import { attachmentProblems } from "./attachment_problems.ts";
import { backupProblems } from "./backup_problems.ts";
import { differenceProblems } from "./difference_problems.ts";
import { WRONG_DISK } from "./findings.ts";
import { confirmed, destructive, manual, problem, remedy, restart, run } from "./problem.ts";
import { snapshotProblems } from "./snapshot_problems.ts";
import { type Report, type Survey, upToDateNames } from "./survey.ts";
import type { Problem, Remedy } from "../health_types.ts";
import { isDiskLost, replicaRepair } from "./causes.ts";
import { damageProblems } from "./damage_problems.ts";

/** Returns the problems of a volume. Only the first cause of missing redundancy is reported. */
export function volumeProblems(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const causes = [
    ...survey.reports("disk-failed", name).map((each) =>
      unavailable(survey, volume, each) ?? diskFailed(survey, volume, each)
    ),
    ...changedDisks(survey, volume),
    ...splitBrain(survey, volume),
  ];
  return [
    ...causes,
    ...(causes.length > 0 ? [] : replication(survey, volume)),
    ...survey.reports("disk-file-lost", name).map((each) => fileLost(survey, volume, each)),
    ...damageProblems(survey, volume),
    ...differenceProblems(survey, volume),
    ...suspensions(survey, volume),
    ...attachmentProblems(survey, volume),
    ...backupProblems(survey, volume),
    ...snapshotProblems(survey, volume),
    ...survey.reports("replication-mtu", name).slice(0, 1).map(({ node, detail }) =>
      problem("replication-mtu", "volume", name, {
        summary: `MTU mismatch on the replication path of volume ${name}`,
        details: [detail],
        consequence: "Replication uses smaller packets",
        remedies: [remedy(
          "Correct the MTU",
          manual(node, "Set the same MTU on all interfaces and switches on that path"),
        )],
      })
    ),
    ...survey.reports("export-unusable", name).map(({ node, detail }) =>
      problem("export-unusable", "volume", name, {
        at: node,
        summary: `The export of volume ${name} on ${node} refuses new clients`,
        details: [detail],
        consequence: "Connected clients are served, but cannot reconnect",
        remedies: [remedy("Repair the TLS files", manual(node, "Install or correct the file"))],
      })
    ),
    ...survey.reports("volume-cannot-grow", name).map(({ node, detail }) =>
      problem("volume-cannot-grow", "volume", name, {
        at: node,
        summary: `Volume ${name} on ${node} cannot grow`,
        details: [`it cannot grow to ${detail}`],
        consequence: "The volume keeps its present size",
        remedies: [remedy("Make room for the volume", manual(node, "Remove the cause"))],
      })
    ),
  ];
}

/** Returns another node from which the replica on `node` could be rebuilt now. */
function goodPeer(survey: Survey, volume: VolumeStatus, node: string): string | undefined {
  // A node whose replica is not open reports no peers, but still knows the in-sync set.
  return volume.upToDate.find((each) => each !== node && survey.isInSync(volume, each));
}

/** In maintenance mode, a node without a disk keeps its group even if it cannot reach the peer's. */
function strandedGroups(survey: Survey, volume: VolumeStatus, node: string): string[] {
  const group = survey.groupOf(volume);
  const isCutOff = goodPeer(survey, volume, node) === undefined ||
    survey.reports("replication-down", volume.name).length > 0;
  return group?.owner === node && survey.isActive(group) && isCutOff ? [group.name] : [];
}

/** A replica whose data is intact must never get the remedy that recreates it. */
function unavailable(
  survey: Survey,
  volume: VolumeStatus,
  { name, node, detail, cause }: Report,
): Problem | undefined {
  const repair = replicaRepair(cause);
  return repair === undefined ? undefined : problem("replica-unavailable", "volume", name, {
    at: node,
    summary: `The replica of volume ${name} on ${node} cannot be opened`,
    details: [detail],
    consequence: `The volume is not replicated to ${node}, and its group cannot run there`,
    stops: strandedGroups(survey, volume, node),
    remedies: [
      remedy(
        "Remove the cause. The agent then opens the replica automatically",
        manual(node, repair),
      ),
      // Offer a restart, because the agent keeps the lock of a disk that it abandoned with direct
      // I/O pending.
      ...(cause === "disk-locked"
        ? [
          remedy(
            "If the disk hung and responds again, release the agent's own lock",
            restart(node),
          ),
        ]
        : []),
    ],
  });
}

function diskFailed(
  survey: Survey,
  volume: VolumeStatus,
  { node, detail, cause }: Report,
): Problem {
  const { name, upToDate } = volume;
  const peer = goodPeer(survey, volume, node);
  const group = survey.groupOf(volume);
  const create = run(node, "Create an empty replica", `bascule volume create ${name}`);
  // The group must move away first, because a Primary never opens a replacement disk.
  const away = group?.owner === node && peer !== undefined ? group.name : undefined;
  const isWrong = cause === "wrong-disk" ||
    survey.reports(WRONG_DISK, name).some((each) => each.node === node);
  const move = away ? [run(node, `Move the group to ${peer}`, `bascule move ${away} ${peer}`)] : [];
  const unmove = away ? [run(node, "Remove the constraint", `bascule unmove ${away}`)] : [];
  const reuse = remedy(
    `If the failure was temporary, move the group. ${node} then resynchronizes its disk`,
    manual(node, "Check in the kernel log that the disk works again"),
    ...move,
    ...unmove,
  );
  const mayReturn = away && (cause === "disk-io" || cause === "disk-hung");
  const rebuild = remedy(
    `Replace the disk. The replica is then resynchronized from ${peer}`,
    ...move,
    manual(
      node,
      isWrong
        ? "Replace the disk with a blank one, unless it is blank. Do not erase the refused disk"
        : "Replace the disk, or remove the unusable backing file",
    ),
    create,
    ...unmove,
  );
  const isMissing = cause === "disk-missing";
  const repair = remedy(
    "Restore the disk",
    manual(
      node,
      isMissing
        ? 'Reattach the disk, or correct its path and run "bascule apply"'
        : "Reconnect or repair the disk",
    ),
  );
  const correct = remedy(
    "Return to the right disk. Nothing was written to the refused disk",
    manual(node, 'Reattach the right disk, or correct its path and run "bascule apply"'),
  );
  return problem("disk-failed", "volume", name, {
    at: node,
    summary: `The disk of volume ${name} on ${node} is not in use`,
    details: [detail],
    consequence: peer === undefined
      ? "No reachable replica is known to have all writes"
      : `Only ${peer} has the data, and no group with this volume can fail over to ${node}`,
    stops: strandedGroups(survey, volume, node),
    remedies: !isWrong && !isDiskLost(cause)
      ? [findCause(node)]
      : isWrong && upToDate.length > 0
      ? [correct, ...(peer === undefined ? [] : [rebuild])]
      : peer !== undefined
      ? [...(isMissing ? [repair] : mayReturn ? [reuse] : []), rebuild]
      : upToDate.length > 0
      ? [repair]
      : [repair, remedy("If the volume is new, create its replica", create)],
  });
}

/** The remedy for an unknown cause, which must not put a replica at risk that may be intact. */
function findCause(node: string): Remedy {
  return remedy(
    "Find the cause before you change the disk, because its data may be intact",
    manual(node, 'Fix the cause that "bascule status" and "bascule events" show'),
  );
}

function fileLost(survey: Survey, volume: VolumeStatus, { node, detail, cause }: Report): Problem {
  const { name } = volume;
  const peer = goodPeer(survey, volume, node);
  const isSafe = peer !== undefined &&
    !survey.reports("disk-file-lost", name).some((each) => each.node === peer);
  const isKnown = cause === "file-replaced" || cause === "file-deleted";
  const create = `bascule volume create ${name}`;
  const rebuild = cause === "file-replaced"
    ? destructive(
      node,
      `Overwrite the new file on ${node} with the data of ${peer}`,
      confirmed(node, "Create an empty replica", `${create} --force`),
      restart(node),
    )
    : remedy(
      `Create the file again. The replica is then resynchronized from ${peer}`,
      run(node, "Create an empty replica", create),
      restart(node),
    );
  const rescue = remedy(
    `Do not stop the agent on ${node}`,
    manual(node, "Move the original file back, or back up the data while the volume is open"),
  );
  return problem("disk-file-lost", "volume", name, {
    at: node,
    summary: `The backing file of volume ${name} on ${node} is gone`,
    details: [detail],
    consequence: `The agent still uses the original file, but loses it when it stops. ` +
      (isSafe ? `Only ${peer} then has the data` : "No other replica could restore the data"),
    remedies: [!isSafe ? rescue : isKnown ? rebuild : findCause(node)],
  });
}

function changedDisks(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name, changed = {} } = volume;
  const upToDate = upToDateNames(volume, survey.document);
  const good = upToDate.find((node) => changed[node] === undefined);
  return Object.entries(changed).map(([node, reason]) => {
    const summary = `The disk of volume ${name} on ${node} was used outside bascule`;
    const source = good ?? (upToDate.includes(node) ? undefined : upToDate[0]);
    if (source !== undefined) {
      return problem("disk-changed", "volume", name, {
        at: node,
        summary,
        details: [reason],
        consequence: `${node} cannot take over until it has been resynchronized from ${source}, ` +
          `which happens automatically when ${source} serves the volume`,
        remedies: [remedy(
          "Prevent a recurrence",
          manual(node, 'Remove the cause that "bascule check --host" reports'),
        )],
      });
    }
    const other = survey.replicasOf(volume).find((each) => each !== node) ?? node;
    return problem("disk-changed", "volume", name, {
      at: node,
      severity: "critical",
      summary,
      details: [reason],
      consequence: "No unchanged replica is known to be up to date, so the volume cannot start",
      remedies: [destructive(
        other,
        `Continue with the disk of ${node}, including the outside changes`,
        manual(node, "Check the data"),
        confirmed(node, "Accept the disk", `bascule volume accept ${name}`),
      )],
    });
  });
}

function splitBrain(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const reports = survey.reports("split-brain", name);
  if (reports.length === 0) return [];
  const replicas = survey.replicasOf(volume);
  const active = survey.groupOf(volume)?.owner ?? volume.upToDate[0];
  const kept = replicas.find((node) => node === active) ?? replicas[0]!;
  const lost = replicas.find((node) => node !== kept) ?? kept;
  const discarded = reports.find(({ cause }) => cause === "discarded")?.node;
  const summary = `Split brain on volume ${name}: the replicas on ${replicas.join(" and ")} have ` +
    "diverged";
  if (discarded !== undefined) {
    const consequence = `The changes on ${discarded} have been marked for discarding. A resync ` +
      "will overwrite them";
    return [problem("split-brain", "volume", name, { summary, consequence })];
  }
  return [problem("split-brain", "volume", name, {
    summary,
    details: [reports[0]!.detail],
    consequence: "Replication is stopped until you choose one replica. To compare them, run " +
      `"bascule volume status ${name}" on ${kept}`,
    remedies: [keep(name, kept, lost, false), keep(name, lost, kept, true)],
  })];
}

/**
 * Returns the split-brain remedy that keeps the data of `kept`. If `swaps` is set, `kept` is
 * promoted first, because a Primary refuses `volume discard`.
 */
function keep(volume: string, kept: string, lost: string, swaps: boolean): Remedy {
  return destructive(
    lost,
    `Keep the data on ${kept} and DESTROY the changes on ${lost}` +
      (swaps ? `. The last step is refused until ${lost} reports the split brain again` : ""),
    ...(!swaps ? [] : [
      run(lost, "Stop the agent", "systemctl stop bascule"),
      confirmed(kept, "Promote the replica", `bascule volume promote ${volume} --force`),
      run(lost, "Start the agent", "systemctl start bascule"),
    ]),
    confirmed(lost, "Discard the changes", `bascule volume discard ${volume}`),
  );
}

function replication(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name, upToDate } = volume;
  const replicas = survey.replicasOf(volume);
  const behind = replicas.find((node) => upToDate.length > 0 && !upToDate.includes(node));
  const holders = upToDateNames(volume, survey.document);
  const consequence = behind === undefined
    ? "The replica that misses the next write cannot take over"
    : `Only ${holders.join(", ")} has all writes, so ${behind} cannot take over`;
  const stopped = survey.reports("replication-stopped", name).map(({ node, detail }) =>
    problem("replication-stopped", "volume", name, {
      at: node,
      summary: `Replication of volume ${name} is stopped`,
      details: [detail],
      consequence,
      remedies: [remedy(
        "Resume replication",
        run(node, "Connect the replica", `bascule volume connect ${name}`),
      )],
    })
  );
  const copying = survey.reports("resync-running", name).length > 0;
  // A node that is missing, late or shutting down explains why its replica is not connected.
  const isWhole = survey.document.quorum.have &&
    replicas.every((node) => copying ? survey.isOnline(node) : survey.isSteady(node));
  if (stopped.length > 0 || !isWhole) return stopped;
  const failures = survey.reports("replication-down", name);
  // Only the node that connects knows the address and port that it tried.
  const down = failures.find(({ cause }) => cause === "dial-failed") ?? failures[0];
  if (down !== undefined) {
    return [problem("replication-down", "volume", name, {
      summary: `Volume ${name} has no connection between ${replicas.join(" and ")}`,
      details: [down.detail],
      consequence,
      remedies: [remedy(
        "Repair the replication network. The resync then continues automatically",
        manual(
          down.node,
          "Check the route and the firewall to the other replica's address and port",
        ),
      )],
    })];
  }
  if (behind === undefined) return [];
  return [problem(copying ? "resync-running" : "replica-out-of-sync", "volume", name, {
    at: behind,
    summary: `The replica of volume ${name} on ${behind} is ` +
      (copying ? "being resynchronized" : "out of sync"),
    consequence: copying
      ? consequence
      : `${consequence}. A resync starts automatically while ${holders[0]} serves the volume`,
  })];
}

function suspensions(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const group = survey.groupOf(volume);
  const isActive = group !== undefined && survey.isActive(group);
  const stops = isActive ? [group.name] : [];
  const full = survey.reports("disk-full", name).map(({ node }) =>
    problem("disk-full", "volume", name, {
      at: node,
      summary: `The disk of volume ${name} on ${node} is full`,
      consequence: "Writes are suspended",
      remedies: [remedy("Make room", manual(node, "Free space on the file system of the disk"))],
      stops: group?.owner === node ? stops : [],
    })
  );
  const hung = survey.reports("disk-unresponsive", name).map(({ node }) => {
    // An active node whose own disk has failed depends on the disk of its peer.
    const isNeeded = group?.owner === node || volume.upToDate.includes(node);
    return problem("disk-unresponsive", "volume", name, {
      at: node,
      summary: `The disk of volume ${name} on ${node} is not responding`,
      consequence: isNeeded ? "Clients are waiting" : `${node} cannot take over`,
      remedies: [
        remedy(
          "Repair the disk",
          manual(node, "Check the kernel log, the disk controller and the cable"),
        ),
      ],
      stops: isNeeded ? stops : [],
    });
  });
  // A group that is not active has a problem of its own, which includes its volumes.
  // A former active node that has not learned of the failover has no clients.
  const frozen = survey.reports("volume-frozen", name)
    .filter(({ node }) => isActive && node === group?.owner);
  return [
    ...full,
    ...hung,
    ...frozen.map(({ node }) =>
      problem("volume-frozen", "volume", name, {
        summary: `I/O on volume ${name} is frozen on ${node}`,
        consequence: "Clients are waiting",
        stops,
      })
    ),
  ];
}
