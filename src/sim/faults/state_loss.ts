/**
 * Decides when a machine may lose state because other machines still have it. Voters lose their
 * state one at a time.
 */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { createAcceptor } from "../../cluster/register/acceptor.ts";
import { voterProgress } from "../../cluster/voters/restored_voters.ts";
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { isRetired } from "../checks/health.ts";
import { truncatedLog } from "../hardware/damaged_logs.ts";
import { type Machine } from "../machine/machine.ts";
import type { World } from "../world.ts";
import type { Fault } from "./faults.ts";

/** Whether this voter may lose its state, which requires that all other voters have theirs. */
export function mayLoseVoterState(world: World, node: string): boolean {
  const { machines, registers, config } = world;
  const cluster = registers.newest("cluster") as ClusterRecord | undefined;
  const names = ["cluster", ...config.groups.map(({ name }) => `group:${name}`)];
  // Reading a register that was never written needs answers from all voters, so it could wait
  // forever for a lost one.
  if (names.some((name) => registers.newest(name) === undefined)) return false;
  // A new era starts with fewer than three voters. The remaining ones could then not readmit the
  // lost voter.
  if (world.options.mode === "majority" && cluster!.voters.length < 3) return false;
  // Only records of the current era count, because each era starts with empty registers.
  const era = cluster?.era ?? 0;
  const voters = machines.filter(({ name }) => cluster?.voters.some((each) => each.node === name));
  // A voter that is being replaced is already the one that is lost.
  if (voters.some((voter) => isRetired(world, voter))) return false;
  return voters.some(({ name }) => name === node) &&
    voters.every(({ name, voterId, voterLog, restored }) =>
      cluster?.voters.some((voter) => voter.node === name && voter.voterId === voterId) &&
      (name === node || !restored &&
          names.every((register) =>
            voterLog.some((record) =>
              record.kind === "accept" && record.register === register &&
              (record.era ?? 0) === era
            )
          ))
    );
}

/** Whether every other voter has seen votes that a backup lacks. */
export function isRestoreDetectable(
  { machines }: World,
  { node, share }: Extract<Fault, { fault: "voterRestore" }>,
): boolean {
  const { voterLog, voterId, name } = machines.find((machine) => machine.name === node)!;
  const acceptor = createAcceptor(truncatedLog(voterLog, share), voterId, 0);
  const votes = voterProgress(acceptor);
  return machines.every(({ name: other, seenVotes }) => {
    const seen = seenVotes[name];
    return other === name || seen?.voterId === voterId && seen.votes > votes;
  });
}

/**
 * Returns the machine whose disk is to be copied. Its superblock must already record its node's
 * name.
 */
export function originalOf(
  { machines }: World,
  { node, volume }: Extract<Fault, { fault: "diskCopy" }>,
): Machine | undefined {
  return machines.find(({ name, disks }) => {
    const disk = disks.get(volume);
    return name !== node && disk !== undefined &&
      newestSuperblock(disk.metadata).superblock?.node === name;
  });
}
