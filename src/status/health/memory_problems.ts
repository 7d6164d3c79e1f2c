/** Reports the hosts whose memory is too small for the guests that a failover would bring. */
import type { Problem } from "../health_types.ts";
import type { GroupStatus } from "../types.ts";
import { Aftermath } from "./aftermath.ts";
import { hasGuests, type MemoryLack, memoryLack } from "./guest_memory.ts";
import { manual, problem, remedy } from "./problem.ts";
import type { Survey } from "./survey.ts";

/** The lack on the node that would take a group over if its active node failed, if it is certain. */
export function shortHostOf(
  survey: Survey,
  group: GroupStatus,
  after = Aftermath.ofFailure(survey, { kind: "node", node: group.owner! }),
): MemoryLack | undefined {
  const lack = memoryLack(survey, after, group);
  return lack?.isCertain ? lack : undefined;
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
