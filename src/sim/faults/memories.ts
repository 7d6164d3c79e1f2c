/**
 * Decides when a machine may lose state because other machines still have it. Voters lose their
 * state one at a time.
 */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { createAcceptor } from "../../cluster/register/acceptor.ts";
import { votesOf } from "../../cluster/voters/seen_votes.ts";
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { isRetired } from "../checks/health.ts";
import { earlier } from "../hardware/damaged_logs.ts";
import { type Machine } from "../machine/machine.ts";
import type { World } from "../world.ts";
import type { Fault } from "./faults.ts";

/** Whether this voter is the only one that may have nothing to say: one may be lost at a time. */
export function othersRemember(world: World, node: string): boolean {
  const { machines, registers, config } = world;
  const cluster = registers.newest("cluster") as ClusterRecord | undefined;
  const names = ["cluster", ...config.groups.map(({ name }) => `group:${name}`)];
  // What nobody ever wrote has to be said by all: a voter lost a second time would be waited for.
  if (names.some((name) => registers.newest(name) === undefined)) return false;
  // A new era has fewer than three voters at first: those that are left could admit nobody.
  if (world.options.mode === "majority" && cluster!.voters.length < 3) return false;
  // A new era begins with nothing written.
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
export function isFound(
  { machines }: World,
  { node, share }: Extract<Fault, { fault: "voterRestore" }>,
): boolean {
  const { voterLog, voterId, name } = machines.find((machine) => machine.name === node)!;
  const acceptor = createAcceptor(earlier(voterLog, share), voterId, 0);
  const votes = votesOf(acceptor);
  return machines.every(({ name: other, seenVotes }) => {
    const seen = seenVotes[name];
    return other === name || seen?.voterId === voterId && seen.votes > votes;
  });
}

/** Whose disk is copied: the other replica's, which knows whose it is. */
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
