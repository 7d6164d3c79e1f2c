/** The problems of single resources of a group. */
import { withOutput } from "./failure_details.ts";
import type { Problem, Remedy } from "../health_types.ts";
import type { GroupStatus } from "../types.ts";
import { manual, type Parts, problem, remedy, run } from "./problem.ts";
import type { Report, Survey } from "./survey.ts";

/** Returns the problem of a group that has an active node, on which not all resources run. */
export function interrupted(
  survey: Survey,
  { code, name, node, detail, output }: Report,
  down: Pick<Parts, "consequence" | "stops">,
): Problem {
  const common = {
    ...down,
    summary: `Group ${name} is not serving on ${node}`,
    details: withOutput(detail || "it is stopping", output),
  };
  if (code === "group-in-transition") return problem(code, "group", name, common);
  if (code === "address-misdirected") {
    const cause = manual(
      node,
      "Restore the access to the provider, and stop other programs that move the address",
    );
    const fix = survey.document.maintenance
      ? remedy("Let the agent claim the address", ...endMaintenance(node).steps)
      : remedy("If the agent's claims do not succeed, remove the cause", cause);
    return problem(code, "group", name, { ...common, remedies: [fix] });
  }
  const repair = manual(node, `Fix the cause that "bascule logs ${name}" shows`);
  return problem("group-interrupted", "group", name, {
    ...common,
    consequence: `${down.consequence}. ${reaction(survey)}`,
    remedies: [
      survey.document.maintenance
        ? endMaintenance(node)
        : remedy("If the restart does not finish, repair the service", repair),
    ],
  });
}

function reaction({ document }: Survey): string {
  return document.maintenance
    ? "The agent does not restart the resource until maintenance mode ends"
    : "The agent restarts the resource or moves the group";
}

function endMaintenance(node: string): Remedy {
  return remedy(
    "Start the service manually, or let the agent restart it",
    run(node, "End maintenance mode", "bascule maintenance off"),
  );
}

/** Returns a problem if health checks of the group have no answer or keep failing. */
export function unknownResources(survey: Survey, { name }: GroupStatus): Problem[] {
  return survey.reports("resource-unknown", name).slice(0, 1).map(({ node, detail }) =>
    problem("resource-unknown", "group", name, {
      summary: `A resource of group ${name} is not known to be running on ${node}`,
      details: [detail],
      consequence: "Clients may not be served, and the agent has not restarted the resource",
      remedies: [
        remedy("Make the health check pass", manual(node, "Remove the cause")),
      ],
    })
  );
}

/** Returns a problem if the active node cannot ask a provider where an address leads. */
export function unconfirmedAddresses(survey: Survey, { name }: GroupStatus): Problem[] {
  return survey.reports("address-unconfirmed", name).slice(0, 1).map(({ node, detail }) =>
    problem("address-unconfirmed", "group", name, {
      summary: `An address of group ${name} is not known to lead to ${node}`,
      details: [detail],
      consequence: "The group keeps running, but clients may not reach it",
      remedies: [
        remedy(
          "Restore the access to the provider",
          manual(node, "Check the credentials, the network and the status of the provider"),
        ),
      ],
    })
  );
}

/** Returns a problem for each node on which the flushes of the group's mounts fail or lag. */
export function unflushedMounts(survey: Survey, { name }: GroupStatus): Problem[] {
  const problemsOf = (code: "flush-failed" | "flush-behind", remedyOn: (node: string) => Remedy) =>
    Array.from(
      Map.groupBy(survey.reports(code, name), ({ node }) => node),
      ([node, reports]) =>
        problem(code, "group", name, {
          at: node,
          summary: `Written files of group ${name} may not have reached the disk on ${node}`,
          details: reports.map(({ detail }) => detail),
          consequence:
            `If ${node} fails now, recent files are lost unless their programs called fsync`,
          remedies: [remedyOn(node)],
        }),
    );
  const repair = (node: string) =>
    remedy(
      "Repair the flushes",
      manual(node, 'Fix the cause, which "dmesg" may show, and check the recently written files'),
      run(node, "After a write error, clear the warning", `bascule cleanup ${name}`),
    );
  const relief = (node: string) =>
    remedy("If the delay continues", manual(node, "Check the disks, or reduce the writes"));
  return [...problemsOf("flush-failed", repair), ...problemsOf("flush-behind", relief)];
}

/** Returns a problem if the members of a GFS2 file system do not reach each other. */
export function blockedLocks(survey: Survey, group: GroupStatus): Problem[] {
  const { name } = group;
  return survey.reports("locks-blocked", name).slice(0, 1).map(({ node, detail }) =>
    problem("locks-blocked", "group", name, {
      summary: `The locks of GFS2 in group ${name} are blocked on ${node}`,
      details: [detail],
      consequence:
        "Access to files may wait on all nodes. The group's health checks, restarts and stops wait too",
      remedies: [
        remedy(
          "Repair the lock network, after which the file system continues",
          manual(node, "Check the cables, the routes and the firewall between both nodes"),
        ),
        ...expendableNodes(survey, group).slice(0, 1).map((other) =>
          remedy(
            `Let the other nodes continue without ${other}`,
            manual(other, "Cut the power of this node, which loses its unsynced writes"),
          )
        ),
      ],
    })
  );
}

/** The nodes with blocked locks that the shared volume can do without, the Primary's node last. */
function expendableNodes(survey: Survey, { resources }: GroupStatus): string[] {
  const volume = survey.document.volumes.find(({ name }) =>
    resources.some(({ id }) => id === `attachment:${name}`)
  );
  const isPrimary = (node: string) => Number(node === volume?.shared?.primary);
  return survey.reports("locks-blocked").map(({ node }) => node)
    .filter((node) =>
      volume?.upToDate.some((it) => it !== node && survey.isInSync(volume, it)) ?? true
    )
    .sort((one, other) => isPrimary(one) - isPrimary(other));
}

/** Returns a problem for each resource that is in the state `failed` or `unclean`. */
export function failedResources(survey: Survey, { name, failed = {} }: GroupStatus): Problem[] {
  return survey.reports("resource-failed", name).flatMap(({ node, cause, values: [id] = [] }) => {
    const isUnclean = cause === "unclean-stop";
    // The ban already reports the failure that caused it.
    if (!isUnclean && failed[node] !== undefined) return [];
    return [problem("resource-failed", "group", name, {
      at: `${node}:${id}`,
      summary: `Resource ${id} of group ${name} ` +
        `${isUnclean ? "could not be stopped" : "has failed"} on ${node}`,
      consequence: isUnclean ? `It may still be running on ${node}` : reaction(survey),
      remedies: !isUnclean ? [] : [stopManually(name, node)],
    })];
  });
}

/** Returns the remedy for processes that the agent cannot stop. */
export function stopManually(group: string, node: string): Remedy {
  return remedy(
    "Stop it manually",
    manual(node, "End the remaining processes and remove the addresses, or reboot the node"),
    run(node, "Let the agent check again", `bascule cleanup ${group}`),
  );
}
