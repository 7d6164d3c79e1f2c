/**
 * Derives from the status document the problems that an administrator should know about. The
 * command line, the status page and the health checks all use these texts.
 *
 * @module
 */

import { count } from "./amounts.ts";
import { removedKeyText } from "./removed_keys.ts";
import type { GroupStatus, NodeStatus, StatusDocument } from "./types.ts";
import { redundancyWarnings, volumeWarnings } from "./volume_warnings.ts";
import { error, type Warning, warning } from "./warning.ts";

/** All warnings, the most severe first. */
export function warningsOf(document: StatusDocument): Warning[] {
  const { quorum: { have, votes, expected }, nodes, groups, volumes, node } = document;
  const offline = nodes.filter(({ state }) => state === "offline").map(({ name }) => name);
  const all = [
    ...(have || isOutside(document) ? [] : [
      error(
        `NO QUORUM: ${node} has ${votes} of ${expected} votes and cannot take over any group`,
      ),
    ]),
    ...clusterWarnings(document),
    ...nodes.flatMap(nodeWarnings),
    ...groups.flatMap((group) => groupWarnings(group, node)),
    ...volumes.flatMap((volume) => {
      // An offline node has its own warning, which explains why it is not connected.
      const peers = volume.peers.filter((peer) => !offline.includes(peer.node));
      return [...volumeWarnings(volume, node, peers), ...redundancyWarnings(volume, node)];
    }),
  ];
  return (["error", "warning", "note"] as const).flatMap((level) =>
    all.filter((warning) => warning.level === level)
  );
}

/** About quorum, maintenance, configuration and watchdogs. */
export function clusterWarnings(document: StatusDocument): Warning[] {
  return [
    ...(document.unknownTo === undefined
      ? []
      : [error(outsideText(document.node, document.unknownTo))]),
    ...(isOutside(document) ? [] : quorumWarnings(document)),
    ...keyWarnings(document),
    ...(document.removedKeys ?? []).map((each) => warning(removedKeyText(each))),
    ...(document.stateDirectory === undefined ? [] : [error(document.stateDirectory)]),
    ...watchdogWarnings(document),
    ...voteWarnings(document),
    ...maintenanceWarnings(document),
    ...document.groups.flatMap((group) => strayWarnings(group, document.node)),
    ...configWarnings(document),
    ...fileWarnings(document),
  ];
}

/** Whether the node has no quorum because the others do not count it as one of them. */
export function isOutside({ quorum, unknownTo }: StatusDocument): boolean {
  return !quorum.have && unknownTo !== undefined;
}

/** The warning for a node that is missing from the configuration of `others`. */
export function outsideText(node: string, others: readonly string[]): string {
  const [first] = others;
  return `${node} IS NOT IN THE CONFIGURATION of ${others.join(", ")}, so it cannot join the ` +
    `cluster. If ${node} was replaced, stop its agent. If it was renamed, copy the ` +
    `configuration file from ${first} to it and restart its agent under the new name. If it ` +
    'is new, add it to the configuration file on every node and run "bascule config push" on ' +
    `${first}`;
}

function keyWarnings({ otherKey, nodes, node }: StatusDocument): Warning[] {
  if (otherKey === undefined) return [];
  const offline = nodes.filter(({ state }) => state === "offline").map(({ name }) => name);
  const suspect = offline.length === 0 ? "" : ` (probably ${offline.join(" or ")})`;
  return [
    warning(
      `HEARTBEAT AUTHENTICATION FAILED: a node${suspect} uses a different key from ${node}, so ` +
        `${node} ignores its heartbeats. Copy the cluster's key file to the node that has the ` +
        "wrong key, and restart the agent on that node",
    ),
  ];
}

/** Only notes: a node may have a certificate or a script of its own. */
function fileWarnings({ files = [] }: StatusDocument): Warning[] {
  return files.flatMap(({ path, hashes }) => {
    if (new Set(Object.values(hashes)).size < 2) return [];
    const each = Object.entries(hashes).map(([node, hash]) => `${node}: ${hash}`).join(", ");
    const fix =
      'If this is not intended, run "bascule config push --copy" on the node that has the ' +
      "correct file";
    return [{ level: "note", text: `${path} DIFFERS between nodes (${each}). ${fix}` }];
  });
}

/** Votes that take this many milliseconds are reported, because a failover needs several. */
const SLOW_VOTE = 250;

function voteWarnings({ nodes }: StatusDocument): Warning[] {
  return nodes.flatMap(({ name, state, voteTime = 0 }) =>
    voteTime < SLOW_VOTE || state === "offline" ? [] : [
      warning(
        `SLOW DISK: ${name} takes ${voteTime} ms to store a vote, which delays failovers. ` +
          `Put the state directory of ${name} (paths.state) on a disk that has no other load`,
      ),
    ]
  );
}

function watchdogWarnings({ node, nodes, watchdog }: StatusDocument): Warning[] {
  const found = nodes.flatMap(({ name, state, unfit }) =>
    unfit && state !== "offline" ? [error(`${name} CANNOT RUN ANY GROUP: ${unfit}`)] : []
  );
  if (watchdog?.state === "resetting") found.push(error(`${node} IS BEING RESET by its watchdog`));
  // A required watchdog that fails makes the node unfit, which is reported above.
  if (watchdog?.state === "failed" && !watchdog.required) {
    found.push(warning(`NO WATCHDOG on ${node}: ${watchdog.problem}`));
  }
  return found;
}

function quorumWarnings({ quorum, node, nodes, volumes }: StatusDocument): Warning[] {
  const { have, joint, solo, fence, problem } = quorum;
  const found: Warning[] = problem === undefined ? [] : [error(problem)];
  if (joint === false && !have) {
    const peer = nodes.find(({ name }) => name !== node)?.name ?? "NODE";
    const command = volumes.length > 0 ? "volume promote VOLUME --force" : `confirm-off ${peer}`;
    const risk = volumes.length > 0 ? `. Writes that only ${peer} has are then lost` : "";
    found.push(
      error(
        `${node} IS WAITING FOR ITS PEER: it has not synchronized the cluster state with ` +
          `${peer} since its agent started, and ${peer} may have continued alone.\n` +
          `  Start ${peer}. If ${peer} is permanently lost and powered off, run ` +
          `"bascule ${command}" on ${node}${risk}`,
      ),
    );
  }
  if (quorum.mode === "majority" && !have && problem === undefined) {
    found.push(warning(
      "To regain quorum, restore the unreachable nodes. If they are permanently lost and " +
        `powered off, run "bascule quorum force" on ${node}`,
    ));
  }
  if (solo !== undefined) {
    found.push(warning(`${solo} is running the cluster alone until its peer rejoins`));
  }
  if (fence?.state === "pending") {
    found.push(
      warning(`${fence.node} is being fenced. I/O is suspended until fencing is confirmed`),
    );
  }
  if (fence?.state === "failed") {
    found.push(error(
      `${fence.node} COULD NOT BE FENCED (${count(fence.attempts, "attempt")}): ${fence.detail}\n` +
        `  Fencing will be retried. If you have verified that ${fence.node} is powered off, ` +
        `run "bascule confirm-off ${fence.node}" on ${node}`,
    ));
  }
  return found;
}

function maintenanceWarnings({ maintenance, groups, quorum, node }: StatusDocument): Warning[] {
  if (!maintenance) return [];
  // A node decides alone only after its peer was fenced or has stopped cleanly.
  const unknown = groups.filter(({ state, owner }) =>
    state === "unknown" && owner !== null && quorum.solo !== node
  );
  return [
    warning(
      "MAINTENANCE MODE: no group is started, stopped or moved. To end it, run " +
        '"bascule maintenance off"',
    ),
    ...unknown.map(({ name, owner }) =>
      warning(
        `${owner} is unreachable and may still be running ${name}, so "bascule maintenance off" ` +
          (quorum.mode === "fencing"
            ? `has to fence ${owner} first.\n  To avoid that, start the agent on ${owner}`
            : `is refused.\n  Start the agent on ${owner}. If ${name} is certainly not running on ${owner}, add --force`),
      )
    ),
  ];
}

function strayWarnings({ name, searching, strays = [] }: GroupStatus, node: string): Warning[] {
  const found = strays.map((stray) =>
    error(
      `A STRAY COPY of ${name} may be running on ${node}, and cannot be stopped: ${stray}\n` +
        `  Stop it manually on ${node}, then run "bascule cleanup ${name}"`,
    )
  );
  if (searching === undefined) return found;
  const text = `${name} cannot start until the search for stray copies has finished on ` +
    `${searching.join(", ")}`;
  return [...found, { level: "note", text }];
}

function configWarnings({ config, node, nodes, groups }: StatusDocument): Warning[] {
  const found: Warning[] = [];
  if (config === undefined) return found;
  const { running, pushed, file, problem, restart, refused, leaving, waitsFor, voters } = config;
  if (problem !== null) {
    found.push(warning(`The configuration file on ${node} is invalid: ${problem}`));
  }
  if (file !== null && file === pushed && restart.length + refused.length > 0) {
    const [first] = [...refused, ...restart];
    found.push(
      warning(
        `The pushed configuration takes effect on ${node} only after its agent is restarted: ` +
          `${first}`,
      ),
    );
  } else if (file !== null && file !== pushed) {
    const [against] = refused;
    found.push(warning(
      `The configuration file on ${node} differs from the running configuration` +
        (against === undefined
          ? '. To apply it, run "bascule config push"'
          : ` and cannot be pushed: ${against}`),
    ));
  }
  const target = pushed ?? running;
  // What a node that is down ran then says nothing about its next start.
  const others = nodes.filter(({ state, config: its }) =>
    state !== "offline" && its !== target && its
  )
    .map(({ name }) => name).filter((name) => !leaving.includes(name))
    // Of those the groups say more.
    .filter((name) => !groups.some(({ oldFile }) => oldFile?.includes(name)));
  if (others.length > 0) {
    const names = others.join(", ");
    const reference = pushed === null ? `that of ${node}` : "the pushed configuration";
    // Before the first push, the reporting node may itself be the one with the wrong file.
    const copy = pushed === null
      ? "Copy the correct configuration file to each node that differs from it, and run " +
        '"bascule config push"'
      : `Copy the current configuration file to ${names}. If that file is already in place, ` +
        `restart the agent on ${names}`;
    // The agent was started with a file that has not been pushed.
    const fix = file === null && running !== target && !config.missed
      ? `To apply the configuration file of ${node} to all nodes, run "bascule config push --copy" ` +
        `on ${node}`
      : `After a failover, each node would use its own version. ${copy}`;
    found.push(
      warning(
        `CONFIGURATION MISMATCH: the configuration running on ${names} differs from ` +
          `${reference}. ${fix}`,
      ),
    );
  }
  const order = pushed === null ? null : restartOrder({ nodes, groups }, pushed);
  if (order !== null && (file ?? running) === pushed) found.push(warning(order));
  if (voters) found.push(warning(`${voters}. To update the voters, run "bascule config push"`));
  if (waitsFor) found.push(warning(`The cluster is waiting for ${waitsFor}`));
  return found;
}

/** In which order agents are restarted for a configuration; null: in any. */
export function restartOrder(
  { nodes, groups }: Pick<StatusDocument, "nodes" | "groups">,
  hash: string,
): string | null {
  const late = nodes.filter(({ state, config }) => state !== "offline" && config && config !== hash)
    .map(({ name }) => name);
  const owners = late.filter((name) => groups.some(({ owner }) => owner === name));
  if (owners.length === 0 || late.length === 1) return null;
  const order = [...late.filter((name) => !owners.includes(name)), ...owners];
  return `Restart the agents of passive nodes first: ${order.join(", then ")}. Before each ` +
    "restart, wait until the previous node is online and all replicas are UpToDate";
}

/** Whether a group is at rest after `bascule stop`. */
export function isStoppedByOperator({ state, why }: GroupStatus): boolean {
  return state === "stopped" && why?.rule === "operator-stop";
}

/** About one group: that it does not run, or may not run everywhere. */
function groupWarnings(group: GroupStatus, node: string): Warning[] {
  const { name, owner, state, reason, resources } = group;
  const found: Warning[] = [];
  const why = reason === undefined ? "" : `: ${reason}`;
  const where = owner === null ? "" : ` on ${owner}`;
  if (["taking", "starting", "stopping"].includes(state)) {
    found.push(warning(`${name} is ${state}${where}${why}`));
  } else if (isStoppedByOperator(group)) {
    found.push(warning(`${name} is stopped${why}`));
  } else if (state !== "running") {
    const is = state === "unknown"
      ? "may or may not be running"
      : state === "failed"
      ? "has failed"
      : `is ${state}`;
    found.push(error(`${name} ${is}${where}${why}`));
  }
  for (const { id, state: its } of resources) {
    if (its === "failed" || its === "unclean") {
      const problem = its === "failed" ? "has failed" : "could not be stopped";
      found.push(error(`${name}: ${id} ${problem} on ${node}`));
    }
  }
  return [...found, ...barredWarnings(group)];
}

/** The nodes to which a group cannot fail over. Otherwise such a cluster would look healthy. */
export function barredWarnings(group: GroupStatus): Warning[] {
  const { name, failed = {}, oldFile = [], unready = {} } = group;
  return [
    ...Object.entries(failed).map(([node, reason]) =>
      `${name} CANNOT FAIL OVER TO ${node}, where it failed: ${reason}. For details, run ` +
      `"bascule explain ${name}"`
    ),
    ...oldFile.map((node) =>
      `${name} CANNOT FAIL OVER TO ${node}, whose outdated configuration gives the group ` +
      `different addresses or volumes. Copy the pushed configuration file to ${node} and ` +
      "restart its agent"
    ),
    ...Object.entries(unready).map(([node, lacks]) => `${name} WOULD FAIL ON ${node}: ${lacks}`),
  ].map(warning);
}

function nodeWarnings({ name, state, links, reach = {} }: NodeStatus): Warning[] {
  if (state === "offline") return [warning(`${name} is offline`)];
  const found: Warning[] = [];
  if (state === "standby") {
    found.push({
      level: "note",
      text: `${name} is in standby mode and runs no groups. To end standby mode, run ` +
        `"bascule unstandby ${name}"`,
    });
  }
  const down = links.filter(({ up }) => !up).map(({ address }) => address);
  if (down.length > 0) found.push(warning(`${name} is unreachable over ${down.join(", ")}`));
  const narrow = links.filter((link) => link.narrow === true).map(({ address }) => address);
  if (narrow.length > 0) {
    found.push(warning(
      `MTU mismatch: only short packets from ${name} arrive over ${narrow.join(", ")}. Set ` +
        "the same MTU on all network interfaces and switches on that path",
    ));
  }
  const lost = Object.entries(reach).filter(([, answers]) => !answers).map(([target]) => target);
  if (lost.length > 0) found.push(warning(`${name} cannot ping ${lost.join(", ")}`));
  return found;
}
