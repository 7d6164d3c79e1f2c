/** Describes both sides of a split brain for the operator who must choose one. */
import { count } from "../../base/format.ts";
import type { VolumeStatus } from "../../status/types.ts";
import { keepSecondary } from "../../volume/split_brain_messages.ts";
import type { SplitView } from "../../wire/link_frames.ts";

/** Describes two diverged replicas, and how to keep the data of the node that is not serving. */
export function splitLines(found: VolumeStatus | undefined, node: string): string[] {
  const split = found?.split;
  if (found === undefined || split === undefined) return [];
  const blocks = split.blocks === null
    ? "Any number of blocks may differ"
    : `They differ in at most ${count(split.blocks, "block")} of 4 KiB`;
  const peer = found.peers[0]?.node ?? "the other node";
  const isPrimary = found.role === "Primary";
  const [primary, secondary] = isPrimary ? [node, peer] : [peer, node];
  const nodes = { volume: found.name, primary, secondary };
  return [
    `volume ${found.name}: SPLIT BRAIN: the replicas on ${node} and ${peer} have ` +
    `diverged (${split.reason}). ${blocks}.`,
    `  ${node}${isPrimary ? " (serving)" : ""}: ${viewText(split.own)}`,
    `  ${peer}${isPrimary ? "" : " (serving at the last contact)"}: ${viewText(split.peer)}`,

    `  ${keepSecondary(nodes)}.`,
  ];
}

function viewText({ dirtyBlocks, lastWrite, primarySince }: SplitView): string {
  const at = (words: string, time: number) =>
    time === 0 ? "" : words + new Date(time).toISOString();
  return `${count(dirtyBlocks, "block")} changed since the replicas diverged` +
    at(", last write at about ", lastWrite) + at(", last promoted at ", primarySince);
}
