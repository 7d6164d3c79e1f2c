/**
 * Judges whether the virtual machines that a failure would move fit into the memory of their next
 * host. The placement ignores memory, and Linux starts a guest that does not fit and later kills
 * any guest. None of the arriving groups is therefore promised if their sum is too large.
 *
 * Installed memory is compared, because the available memory varies with caches and with the pages
 * that the guests have touched so far.
 */
import { formatBytes, listed } from "../../base/format.ts";
import type { GroupStatus } from "../types.ts";
import { isStoppedByOperator, type Survey } from "./survey.ts";

/** The share of its memory that a host is expected to need for itself and for QEMU. */
const HOST_SHARE = 0.05;

/** Why a group does not fit on `node`, or might not. */
export interface MemoryLack {
  readonly node: string;
  readonly isCertain: boolean;
  readonly text: string;
}

const formatMiB = (size: number) => formatBytes(size * 2 ** 20);

/** Whether a group has a virtual machine. */
export function hasGuests({ resources }: GroupStatus): boolean {
  return resources.some(({ kind }) => kind === "vm");
}

/** Returns undefined if the group fits, has no virtual machine, or would not move. */
export function memoryLack(
  survey: Survey,
  after: { nodeOf(group: GroupStatus): string | undefined },
  group: GroupStatus,
): MemoryLack | undefined {
  const node = hasGuests(group) ? after.nodeOf(group) : undefined;
  if (node === undefined || node === group.owner) return undefined;
  const memoryOf = (name: string | null) => survey.online.find((it) => it.name === name)?.memory;
  const doubt = (text: string) => ({ node, isCertain: false, text });
  const memory = memoryOf(node);
  if (memory === undefined) return doubt(`${node} does not report how much memory it has`);
  const hosted = survey.document.groups.filter((each) =>
    hasGuests(each) && !isStoppedByOperator(each) && after.nodeOf(each) === node
  );
  // A host boots a guest from its own file. It cannot read one that is on the group's volume.
  const sizeOf = ({ name, owner }: GroupStatus) =>
    [memory, memoryOf(owner)].find((it) => it && Object.hasOwn(it.guests, name))?.guests[name];
  const needed = hosted.reduce((sum, each) => sum + (sizeOf(each) ?? 0), 0);
  const text = `${node} has ${formatMiB(memory.total)} of memory, and the virtual machines of ` +
    `${namesOf(hosted)} would need ${formatMiB(needed)}`;
  if (needed > memory.total) return { node, isCertain: true, text };
  const unknown = hosted.filter((each) => sizeOf(each) === undefined);
  if (unknown.length > 0) {
    return doubt(`the memory of the virtual machines of ${namesOf(unknown)} is unknown`);
  }
  return needed > (1 - HOST_SHARE) * memory.total ? doubt(text) : undefined;
}

function namesOf(groups: readonly GroupStatus[]): string {
  return groups.length > 3 ? `${groups.length} groups` : listed(groups.map(({ name }) => name));
}
