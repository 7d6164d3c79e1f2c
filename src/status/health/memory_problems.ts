/**
 * Judges whether the virtual machines that a failure would move fit into the memory of their next
 * host. The placement ignores memory, and Linux starts a guest that does not fit and later kills
 * any guest. None of the arriving groups is therefore promised if their sum is too large.
 *
 * Installed memory is compared, because the available memory varies with caches and with the pages
 * that the guests have touched so far.
 */
import { formatBytes, listed } from "../../base/format.ts";
import type { Problem } from "../health_types.ts";
import type { GroupStatus } from "../types.ts";
import { Aftermath } from "./aftermath.ts";
import { manual, problem, remedy } from "./problem.ts";
import { isStoppedByOperator, type Survey } from "./survey.ts";

/** The share of its memory that a host is expected to need for itself and for QEMU. */
const HOST_SHARE = 0.05;

/** Why a group does not fit on `node`, or might not. */
export interface MemoryLack {
  readonly node: string;
  readonly isCertain: boolean;
  readonly text: string;
}

const hasGuests = ({ resources }: GroupStatus) => resources.some(({ kind }) => kind === "vm");
const formatMiB = (size: number) => formatBytes(size * 2 ** 20);

/** Returns undefined if the group fits, has no virtual machine, or would not move. */
export function memoryLack(
  survey: Survey,
  after: Aftermath,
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

/** The lack on the node that would take a group over if its active node failed, if it is certain. */
export function shortHostOf(
  survey: Survey,
  group: GroupStatus,
  after = Aftermath.ofFailure(survey, { kind: "node", node: group.owner! }),
): MemoryLack | undefined {
  const lack = memoryLack(survey, after, group);
  return lack?.isCertain && after.serves(group) ? lack : undefined;
}

/** Returns one problem for each host that is too small for the failure of another. */
export function memoryProblems(survey: Survey): Problem[] {
  const running = survey.document.groups.filter((each) => hasGuests(each) && survey.isActive(each));
  return [...Map.groupBy(running, ({ owner }) => owner!)].flatMap(([owner, groups]) => {
    const after = Aftermath.ofFailure(survey, { kind: "node", node: owner });
    const lacks = groups.flatMap((group) => shortHostOf(survey, group, after) ?? []);
    return [...new Map(lacks.map(({ node, text }) => [node, text]))].map(([node, text]) =>
      problem("guest-memory-short", "node", node, {
        at: owner,
        summary: `The virtual machines of ${owner} do not fit into the memory of ${node}`,
        details: [text],
        consequence: `If ${owner} fails, ${node} may fail to start them, or kill any of its guests`,
        remedies: [
          remedy(`Enlarge ${node}`, manual(node, "Add memory")),
          remedy(
            "Shrink the guests",
            manual(owner, 'Lower <memory> in their XML files, and run "bascule apply"'),
          ),
          remedy(
            "Let a less important guest do without a failover",
            manual(owner, 'Set "nodes" of its group to one node, and run "bascule apply"'),
          ),
        ],
      })
    );
  });
}

function namesOf(groups: readonly GroupStatus[]): string {
  return groups.length > 3 ? `${groups.length} groups` : listed(groups.map(({ name }) => name));
}
