/** The problems of membership: quorum, fencing, keys and missing nodes. */
import { count, listed } from "../../base/format.ts";
import { removedKeySummary } from "../removed_keys.ts";
import type { NodeStatus, StatusDocument } from "../types.ts";
import {
  apply,
  confirmed,
  copy,
  destructive,
  manual,
  problem,
  remedy,
  restart,
  run,
} from "./problem.ts";
import type { Survey } from "./survey.ts";
import type { Problem, Remedy, Step } from "../health_types.ts";

const DEFAULT_KEY = "/etc/bascule/key";

/** Whether the reporting node has no quorum because the others do not count it as a member. */
export function isOutside({ quorum, unknownTo }: StatusDocument): boolean {
  return !quorum.have && unknownTo !== undefined;
}

/** Returns the problems of membership. Without quorum, one problem stands for all missing nodes. */
export function quorumProblems(survey: Survey): Problem[] {
  const { document } = survey;
  const { quorum, node, cluster } = document;
  const keys = [...keyMismatches(survey), ...otherKeyProblems(document)];
  if (!quorum.have) {
    const explained = keys.some(({ severity }) => severity === "critical");
    return explained ? keys : [lostQuorum(survey), ...keys];
  }
  const refused = [
    ...wrongKeys(survey),
    ...(document.removedKeys ?? []).filter(({ refused }) => refused).map(({ node }) => node),
  ];
  return [
    ...(document.unknownTo === undefined ? [] : [notAMember(survey)]),
    ...(quorum.fence === undefined ? [] : [fencing(survey)]),
    ...(quorum.problem === undefined ? [] : [problem("voters-blocked", "cluster", cluster, {
      summary: "The voters cannot make decisions",
      details: [quorum.problem],
      consequence: `${node} cannot start, move or take over the affected groups`,
      remedies: [restoreAll(survey), ...continueAlone(survey)],
    })]),
    ...keys,
    ...survey.offline.filter(({ name }) => !refused.includes(name) && name !== quorum.fence?.node)
      .map((each) => missingNode(survey, each)),
  ];
}

/** Returns the steps that bring back an offline node. */
export function restoreSteps({ name, stopping, power, links }: NodeStatus): Step[] {
  if (power !== undefined && power.supply !== "mains") {
    return [manual(name, "Restore the mains power, and power on the machine if it stays off")];
  }
  return [
    ...links.flatMap(({ lookupError }) =>
      lookupError ? [manual(name, `Check its DNS entry, because ${lookupError}`)] : []
    ),
    ...(stopping ? [] : [manual(name, "Power on the machine, and check its network connections")]),
    run(name, "Start the agent if it is not running", "systemctl start bascule"),
  ];
}

function restoreAll({ offline }: Survey): Remedy {
  const names = listed(offline.map(({ name }) => name));
  return remedy(`Bring back ${names || "the missing voters"}`, ...offline.flatMap(restoreSteps));
}

function missingNode(survey: Survey, node: NodeStatus): Problem {
  const { groups, volumes, quorum, starting } = survey.document;
  const { name, stopping, heardAgo, power } = node;
  const isDrained = (power?.supply ?? "mains") !== "mains";
  const replicas = volumes.filter((volume) => survey.replicasOf(volume).includes(name));
  const targets = groups.filter(({ candidates }) => candidates?.some(({ node }) => node === name));
  const hearing = survey.online.filter((other) => !stopping && survey.isHeardBy(node, other));
  const effects = [
    ...hearing.slice(0, 1).map((other) => `${other.name} still receives its heartbeats`),
    quorum.solo === undefined
      ? `The cluster has ${quorum.votes} of ${quorum.expected} votes`
      : `${quorum.solo} is running the cluster alone until ${name} rejoins`,
    ...(targets.length > 0 ? [`No group can fail over to ${name}`] : []),
    ...replicas.map((volume) => `Volume ${volume.name} is not replicated to ${name}`),
  ];
  return problem(stopping ? "node-stopped" : "node-unreachable", "node", name, {
    summary: stopping
      ? `The agent on ${name} was shut down${isDrained ? " during a power outage" : ""}`
      : `Node ${name} is unreachable`,
    consequence: effects.join(". "),
    remedies: [remedy(`Bring back ${name}`, ...restoreSteps(node))],
    planned: starting === true && heardAgo === null,
  });
}

/** The groups that may be serving on a node which the reporting node, without quorum, cannot reach. */
export function untoldGroups({ document, offline, stopped }: Survey): string[] {
  if (document.quorum.have) return [];
  const silent = offline.filter(({ stopping }) => !stopping).map(({ name }) => name);
  return document.groups.filter(({ name, candidates }) =>
    stopped.includes(name) &&
    silent.some((each) => candidates?.some(({ node }) => node === each) ?? true)
  ).map(({ name }) => name);
}

function lostQuorum(survey: Survey): Problem {
  const { document, offline, online, stopped: stops } = survey;
  const { node, cluster, quorum, starting, groups } = document;
  if (isOutside(document)) return notAMember(survey);
  if (quorum.fence !== undefined) return fencing(survey);
  const names = listed(offline.map(({ name }) => name));
  const isShutdown = offline.length > 0 && offline.every(({ stopping }) => stopping) &&
    groups.every(({ state }) => state !== "frozen");
  const untold = untoldGroups(survey);
  const down = stops.filter((name) => !untold.includes(name));
  const are = (names: readonly string[]) => `${listed(names)} ${names.length > 1 ? "are" : "is"}`;
  const common = {
    consequence: `${node} cannot start or take over any group` +
      (untold.length === 0 ? "" : `, and cannot tell whether ${are(untold)} serving`) +
      (down.length === 0 ? "" : `, and ${are(down)} not serving`) +
      survey.newestData(stops).map((text) => `. ${text}`).join(""),
    remedies: offline.length === 0 ? [] : [restoreAll(survey), ...continueAlone(survey)],
    planned: starting || isShutdown || online.some((each) => each.name === node && each.stopping),
    stops,
  };
  if (quorum.joint === false && offline.length > 0) {
    return problem("waiting-for-peer", "cluster", cluster, {
      ...common,
      summary: `${node} is waiting for its peer: it has not synchronized the cluster state with ` +
        `${names} since its agent started, and ${names} may have continued alone`,
    });
  }
  const cause = quorum.problem ?? (names === "" ? undefined : `it cannot reach ${names}`);
  if (cause === undefined && quorum.votes === quorum.expected) {
    const summary = `${node} has reached all nodes, but has not established quorum yet`;
    return problem("no-quorum", "cluster", cluster, { ...common, summary });
  }
  // One isolated node is more likely than the failure of all others.
  const mayBeIsolated = offline.some(({ stopping }) => !stopping);
  const ownNetwork = remedy(
    `Check the network of ${node} first, because ${names} may still be running`,
    manual(node, "Check its cables, switch ports and firewall"),
  );
  return problem("no-quorum", "cluster", cluster, {
    ...common,
    summary: `${node} has no quorum (${quorum.votes} of ${quorum.expected} votes)`,
    details: [cause],
    remedies: [...mayBeIsolated ? [ownNetwork] : [], ...common.remedies],
  });
}

/** Returns the remedy for nodes that will not come back, if the reporting node has one. */
function continueAlone(survey: Survey): Remedy[] {
  const { node, quorum, groups } = survey.document;
  const lost = survey.offline.map(({ name }) => name);
  if (lost.length === 0) return [];
  const text = `If ${listed(lost)} ${lost.length === 1 ? "is" : "are"} permanently lost`;
  const off = lost.map((name) => manual(name, `Make sure that ${name} is powered off`));
  const volumes = groups.filter((group) => !survey.isActive(group))
    .flatMap((group) => survey.volumesOf(group).slice(0, 1))
    .filter((volume) => survey.replicasOf(volume).includes(node));
  const peer = volumes.flatMap((volume) => survey.replicasOf(volume))
    .find((name) => lost.includes(name));
  if (peer === undefined) {
    const command = quorum.mode === "majority" ? "quorum force" : `confirm-off ${lost[0]}`;
    const step = confirmed(node, "Continue alone", `bascule ${command}`);
    return [remedy(`${text}, continue with ${node}`, ...off, step)];
  }
  return [destructive(
    peer,
    `${text}, continue with the data on ${node}. Writes that only ${peer} has are lost`,
    ...off,
    ...volumes.map(({ name }) =>
      confirmed(node, `Promote the replica of ${name}`, `bascule volume promote ${name} --force`)
    ),
  )];
}

function fencing(survey: Survey): Problem {
  const { node: self, quorum } = survey.document;
  const { node, state, attempts, detail } = quorum.fence!;
  const common = {
    consequence: quorum.mode === "majority"
      ? `The groups of ${node} that require fencing do not fail over until fencing is confirmed`
      : "I/O is suspended and no group fails over until fencing is confirmed",
    stops: survey.stopped,
  };
  // A retry is pending again, but the problem is still that fencing does not succeed.
  if (state === "pending" && detail === "") {
    const summary = `${node} is unreachable and is being fenced`;
    return problem("fencing-pending", "node", node, { ...common, summary });
  }
  return problem("fencing-failed", "node", node, {
    ...common,
    summary: `${node} could not be fenced (${count(attempts, "attempt")})`,
    details: [detail],
    remedies: [
      remedy(
        "Fencing is retried automatically. If it cannot succeed, confirm it manually",
        manual(node, `Make sure that ${node} is powered off`),
        confirmed(self, `Confirm that ${node} is off`, `bascule confirm-off ${node}`),
      ),
    ],
  });
}

function notAMember({ document, stopped }: Survey): Problem {
  const { node, unknownTo = [], paths, quorum } = document;
  const [first = node] = unknownTo;
  return problem("not-a-member", "node", node, {
    summary: `${node} is not in the configuration of ${listed(unknownTo)}`,
    consequence: `${node} cannot join the cluster`,
    stops: quorum.have ? [] : stopped,
    remedies: [
      remedy(
        `If ${node} was replaced, stop its agent`,
        run(node, "Stop the agent", "systemctl disable --now bascule"),
      ),
      remedy(
        `If ${node} was renamed, start it under its new name`,
        copy(paths?.config ?? "/etc/bascule/bascule.toml", first, node),
        manual(node, "Set the new host name"),
        restart(node),
      ),
      remedy(
        `If ${node} is new, add it to the cluster`,
        manual(first, `Add ${node} to the configuration file`),
        apply(first),
      ),
    ],
  });
}

/** Returns the offline nodes whose heartbeats fail authentication. */
function wrongKeys({ document: { otherKeyFrom = [] }, offline }: Survey): string[] {
  return offline.map(({ name }) => name).filter((name) => otherKeyFrom.includes(name));
}

function keyMismatches(survey: Survey): Problem[] {
  const { node, nodes, quorum, cluster, paths } = survey.document;
  const others = wrongKeys(survey);
  const [other] = others;
  if (other === undefined) return [];
  const fix = (from: string, to: string) =>
    remedy(
      `Give ${to} the key of ${from}`,
      copy(paths?.key ?? DEFAULT_KEY, from, to),
      restart(to),
    );
  const effect = quorum.have ? {} : { severity: "critical", stops: survey.stopped } as const;
  const isOutvoted = 2 * others.length > nodes.length;
  if (nodes.length === 2 || !quorum.have && !isOutvoted) {
    // No majority shows which key is right, so offer both fixes. Prefer the one that does not
    // restart a node with quorum.
    const fixes = [fix(node, other), fix(other, node)];
    return [problem("key-mismatch", "cluster", cluster, {
      ...effect,
      summary: `${listed([node, ...others].sort())} use different cluster keys`,
      consequence: "The nodes ignore each other's heartbeats",
      remedies: quorum.have ? fixes : fixes.reverse(),
    })];
  }
  return (isOutvoted ? [node] : others).map((wrong) =>
    problem("key-mismatch", "node", wrong, {
      ...effect,
      summary: `${wrong} uses a different cluster key from the other nodes`,
      consequence: `Its heartbeats fail authentication, so ${wrong} cannot vote or run a group`,
      remedies: [fix(isOutvoted ? other : node, wrong)],
    })
  );
}

function otherKeyProblems(document: StatusDocument): Problem[] {
  const { node, cluster, otherKey, otherKeyFrom: suspects = [], removedKeys = [], paths } =
    document;
  const removed = removedKeys.map((each) =>
    problem("key-removed", "node", each.node, {
      summary: removedKeySummary(each),
      consequence: each.refused
        ? `${each.node} cannot vote or run a group`
        : `To lock ${each.node} out now, run "bascule restart" on every other node`,
      remedies: [remedy(
        `Give ${each.node} the current key file. Its agent needs no restart`,
        copy(paths?.key ?? DEFAULT_KEY, node, each.node),
      )],
    })
  );
  if (!otherKey || suspects.length > 0) return removed;
  return [
    ...removed,
    problem("foreign-key", "cluster", cluster, {
      summary: "An unknown machine sends heartbeats for this cluster with a different key",
      consequence: `${node} ignores these heartbeats`,
    }),
  ];
}
