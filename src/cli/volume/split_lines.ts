/** Both sides of a split brain, for the person who chooses one. */
import { count } from "../../status/amounts.ts";
import type { VolumeStatus } from "../../status/types.ts";
import type { SplitView } from "../../wire/link_frames.ts";

/** What is known of two replicas that both have data of their own. */
export function splitLines(found: VolumeStatus | undefined, node: string): string[] {
  const split = found?.split;
  if (found === undefined || split === undefined) return [];
  const blocks = split.blocks === null
    ? "how many blocks differ is not known, all of them may"
    : `at most ${count(split.blocks, "block")} of 4 KiB differ`;
  const peer = found.peers[0]?.node ?? "the other node";
  return [
    `volume ${found.name}: both replicas have data of their own (${split.reason}); ${blocks}`,
    `  ${node}: ${viewText(split.own)}`,
    `  ${peer}: ${viewText(split.peer)}`,
  ];
}

function viewText({ dirtyBlocks, lastWrite, primarySince }: SplitView): string {
  const at = (words: string, time: number) =>
    time === 0 ? "" : words + new Date(time).toISOString();
  return `${count(dirtyBlocks, "block")} written since` + at(", the last about ", lastWrite) +
    at("; Primary since ", primarySince);
}
