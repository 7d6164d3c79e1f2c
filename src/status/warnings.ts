/**
 * What an operator should not overlook, in sentences: the same for the command line, the web page and
 * the health answers.
 *
 * @module
 */

import { formatBytes } from "./amounts.ts";
import { removedKeyText } from "./removed_keys.ts";
import type { GroupStatus, NodeStatus, StatusDocument, VolumeStatus } from "./types.ts";

/** One thing. */
export interface Warning {
  /** `error`: something does not serve, or may be lost; `note`: somebody wants it so, or it mends itself. */
  readonly level: "error" | "warning" | "note";
  /** May have several lines; those after the first begin with spaces. */
  readonly text: string;
}

/** Everything, the worst first. */
export function warningsOf(document: StatusDocument): Warning[] {
  const { quorum: { have, votes, expected }, nodes, groups, volumes, node } = document;
  const offline = nodes.filter(({ state }) => state === "offline").map(({ name }) => name);
  const all = [
    ...(have || isOutside(document)
      ? []
      : [error(`NO QUORUM: ${votes} of ${expected} votes, ${node} takes nothing over`)]),
    ...clusterWarnings(document),
    ...nodes.flatMap(nodeWarnings),
    ...groups.flatMap(groupWarnings),
    ...volumes.flatMap((volume) => {
      // That a node which is offline is not connected goes without saying.
      const peers = volume.peers.filter((peer) => !offline.includes(peer.node));
      return [...volumeWarnings({ ...volume, peers }), ...redundancyWarnings(volume, node)];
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

/** What a node is told that the configuration of `others` does not name. */
export function outsideText(node: string, others: readonly string[]): string {
  return `${node} IS NOT IN THE CONFIGURATION of ${
    others.join(", ")
  }: if it was replaced, stop its agent; ` +
    "if it was renamed, give it their file and its new name; if it is new, see bascule config push there";
}

function keyWarnings({ otherKey, nodes, node }: StatusDocument): Warning[] {
  if (otherKey === undefined) return [];
  const offline = nodes.filter(({ state }) => state === "offline").map(({ name }) => name);
  const who = offline.length === 0 ? "somebody" : `somebody, perhaps ${offline.join(" or ")},`;
  return [
    warning(
      `${who} speaks for this cluster with ANOTHER KEY than ${node} has: make the key files the same`,
    ),
  ];
}

/** Only notes: a node may have a certificate or a script of its own. */
function fileWarnings({ files = [] }: StatusDocument): Warning[] {
  return files.flatMap(({ path, hashes }) => {
    if (new Set(Object.values(hashes)).size < 2) return [];
    const each = Object.entries(hashes).map(([node, hash]) => `${node}: ${hash}`).join(", ");
    const mend = "unless that is meant, say bascule config push --copy where it is right";
    return [{ level: "note", text: `${path} DIFFERS (${each}); ${mend}` }];
  });
}

/** So long votes, milliseconds, are worth a word: who waits for a takeover waits for several. */
const SLOW_VOTE = 250;

function voteWarnings({ nodes }: StatusDocument): Warning[] {
  return nodes.flatMap(({ name, state, voteTime = 0 }) =>
    voteTime < SLOW_VOTE || state === "offline" ? [] : [
      warning(
        `the disk of ${name} TAKES ${voteTime} ms FOR A VOTE, and takeovers wait for it: give [paths] state ` +
          "there a disk that others leave alone",
      ),
    ]
  );
}

function watchdogWarnings({ node, nodes, watchdog }: StatusDocument): Warning[] {
  const found = nodes.flatMap(({ name, state, unfit }) =>
    unfit && state !== "offline" ? [error(`${name} MAY RUN NO GROUP: ${unfit}`)] : []
  );
  if (watchdog?.state === "resetting") found.push(error(`${node} IS RESET NOW by its watchdog`));
  // Where it is required, its node may run no group, which is said above.
  if (watchdog?.state === "failed" && !watchdog.required) {
    found.push(warning(`NO WATCHDOG: ${watchdog.problem}`));
  }
  return found;
}

function quorumWarnings({ quorum, node, nodes, volumes }: StatusDocument): Warning[] {
  const { have, joint, solo, fence, problem } = quorum;
  const found: Warning[] = problem === undefined ? [] : [error(problem)];
  if (joint === false && !have) {
    const peer = nodes.find(({ name }) => name !== node)?.name ?? "NODE";
    const command = volumes.length > 0 ? "volume promote" : `confirm-off ${peer}`;
    found.push(error(
      "this node WAITS FOR ITS PEER: it has not read the records together with it since its start, and\n" +
        `  the peer may have gone on alone; start it, or if it is lost for good: bascule ${command}`,
    ));
  }
  if (quorum.mode === "majority" && !have && problem === undefined) {
    found.push(warning(
      "restore the missing nodes; if they are permanently lost and powered off, run on " +
        `${node}: bascule quorum force`,
    ));
  }
  if (solo !== undefined) found.push(warning(`${solo} decides alone until its peer votes again`));
  if (fence?.state === "pending") {
    found.push(warning(`${fence.node} is being fenced, I/O waits for it`));
  }
  if (fence?.state === "failed") {
    found.push(error(
      `${fence.node} COULD NOT BE FENCED (${fence.attempts} attempts): ${fence.detail}\n` +
        `  it is tried again; if you see that it is off: bascule confirm-off ${fence.node}`,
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
    warning("MAINTENANCE: nothing is started, stopped or moved"),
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
        `  Stop it manually, then run "bascule cleanup ${name}"`,
    )
  );
  if (searching === undefined) return found;
  const text = `starts of ${name} wait for the search for stray copies on ${searching.join(", ")}`;
  return [...found, { level: "note", text }];
}

function configWarnings({ config, nodes, groups }: StatusDocument): Warning[] {
  const found: Warning[] = [];
  if (config === undefined) return found;
  const { running, pushed, file, problem, restart, refused, leaving, waitsFor, voters } = config;
  if (problem !== null) found.push(warning(`the configuration file is not good: ${problem}`));
  if (file !== null && file === pushed && restart.length + refused.length > 0) {
    const [first] = [...refused, ...restart];
    found.push(warning(`the pushed configuration waits for a restart of this agent: ${first}`));
  } else if (file !== null && file !== pushed) {
    const [against] = refused;
    found.push(warning(
      "the file holds another configuration than the running one" +
        (against === undefined ? ": bascule config push" : `, which cannot be pushed: ${against}`),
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
    const alone = others.length === 1;
    // Started with a file that nobody has pushed.
    const mend = file === null && running !== target && !config.missed
      ? "; bascule config push brings the one that runs here into force"
      : `, and ${
        alone ? "serves" : "serve"
      } a group as that says: copy the pushed file there, or ` +
        "restart the agent that has it";
    found.push(warning(
      `${others.join(", ")} ${alone ? "runs" : "run"} another configuration than ` +
        (pushed === null ? "this node" : "the one that was pushed") + mend,
    ));
  }
  const order = pushed === null ? null : restartOrder({ nodes, groups }, pushed);
  if (order !== null && (file ?? running) === pushed) found.push(warning(order));
  if (voters) found.push(warning(`${voters}: bascule config push`));
  if (waitsFor) found.push(warning(`the pushed configuration waits for ${waitsFor}`));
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
  return `restart the standby first: ${
    order.join(", then ")
  }; each when the one before is online and all ` +
    "replicas are UpToDate";
}

/** Whether a group is at rest after `bascule stop`. */
export function isStoppedByOperator({ state, why }: GroupStatus): boolean {
  return state === "stopped" && why?.rule === "operator-stop";
}

/** About one group: that it does not run, or may not run everywhere. */
function groupWarnings(group: GroupStatus): Warning[] {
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
      ? "may or may not run"
      : state === "failed"
      ? "has failed"
      : `is ${state}`;
    found.push(error(`${name} ${is}${where}${why}`));
  }
  for (const { id, state: its } of resources) {
    if (its === "failed" || its === "unclean") found.push(error(`${name}: ${id} is ${its} here`));
  }
  return [...found, ...barredWarnings(group)];
}

/** Where a group could not go: a pair without a spare looks well otherwise. */
export function barredWarnings(group: GroupStatus): Warning[] {
  const { name, failed = {}, oldFile = [], unready = {} } = group;
  return [
    ...Object.entries(failed).map(([node, reason]) =>
      `${name} CANNOT GO TO ${node}, where it failed: ${reason}; see bascule explain ${name}`
    ),
    ...oldFile.map((node) =>
      `${name} CANNOT GO TO ${node}, whose old file gives it other addresses or volumes: copy the pushed ` +
      "file there, and restart its agent"
    ),
    ...Object.entries(unready).map(([node, lacks]) => `${name} WOULD FAIL ON ${node}: ${lacks}`),
  ].map(warning);
}

/** About one volume: its disk, its connections, its history. */
export function volumeWarnings(volume: VolumeStatus): Warning[] {
  const { name, role, peers, standAlone, split, discard, failure, growth, full } = volume;
  const found = changeWarnings(volume);
  if (failure !== undefined) {
    // Under a Primary no disk is opened.
    const mend = role === "Primary" ? "; a good disk is used once the group has moved away" : "";
    found.push(error(`${name}: THE DISK IS NOT USED: ${failure}${mend}`));
  }
  if (full) found.push(error(`${name}: THE DISK IS FULL, and writes wait for room`));
  for (const { node, why, path } of peers) {
    if (why !== undefined) found.push(warning(`${name}: no connection to ${node}: ${why}`));
    if (path !== undefined) found.push(warning(`${name}: the way to ${node} IS NARROW: ${path}`));
  }
  if (growth !== undefined && growth.problem !== null) {
    const text = `it is to grow to ${formatBytes(growth.size)}: ${growth.problem}`;
    found.push(warning(`${name}: ${text}`));
  }
  if (split !== undefined) {
    const blocks = split.blocks === null ? "perhaps all blocks" : `at most ${split.blocks} blocks`;
    found.push(error(
      `${name}: both replicas have data of their own, ${blocks} differ: ${split.reason}; ` +
        (discard === true
          ? "what is here is given up"
          : `give one up, there, with bascule volume discard ${name}`),
    ));
  } else if (standAlone !== undefined) {
    found.push(warning(`${name}: ${standAlone}`));
  }
  return found;
}

/** About disks that another program has used: whether an operator must act, and how. */
function changeWarnings({ name, changed = {}, upToDate }: VolumeStatus): Warning[] {
  const good = upToDate.find((node) => changed[node] === undefined);
  return Object.entries(changed).map(([node, reason]) => {
    const problem = `${name}: THE DISK OF ${node} WAS USED OUTSIDE BASCULE: ${reason}.`;
    const accept = `check the data and run "bascule volume accept ${name}" on ${node}`;
    if (good !== undefined) {
      return warning(
        `${problem} ${node} cannot take over until it has been resynchronized from ${good}, ` +
          `which happens automatically. Run "bascule check --host" on ${node} to find the cause`,
      );
    }
    if (upToDate.length > 0 && !upToDate.includes(node)) {
      return warning(`${problem} It will be resynchronized when ${upToDate[0]} serves the volume`);
    }
    return error(
      `${problem} No unchanged replica is known to be up to date, so the volume cannot start. ` +
        `To continue with this disk, ${accept}`,
    );
  });
}

/** Whose replica lacks something: the next failure may then be one too many. */
function redundancyWarnings(volume: VolumeStatus, node: string): Warning[] {
  const { name, peers, upToDate, frozen } = volume;
  const found = frozen === true ? [error(`${name}: clients wait, its I/O is frozen`)] : [];
  const behind = replicaNodes(volume, node).filter((replica) => !upToDate.includes(replica));
  if (behind.length === 0 || upToDate.length === 0) return found;
  const copying = peers.some(({ resync }) => resync !== undefined);
  const text = `${name}: only ${upToDate.join(", ")} has every write, ${behind.join(", ")} ` +
    (copying ? "is being resynchronized" : "has not");
  return [...found, { level: copying ? "note" : "warning", text }];
}

/** Nodes with a replica of a volume, as `node` shows it. */
export function replicaNodes({ role, peers }: VolumeStatus, node: string): string[] {
  const others = peers.map((peer) => peer.node);
  // A node that does not serve a replica lists all of them.
  return role === "Unknown" || others.includes(node) ? others : [node, ...others];
}

function nodeWarnings({ name, state, links, reach = {} }: NodeStatus): Warning[] {
  if (state === "offline") return [warning(`${name} is offline`)];
  const found: Warning[] = [];
  if (state === "standby") {
    found.push({
      level: "note",
      text: `${name} is in standby: until bascule unstandby ${name} it runs no group`,
    });
  }
  const down = links.filter(({ up }) => !up).map(({ address }) => address);
  if (down.length > 0) found.push(warning(`${name} is not heard over ${down.join(", ")}`));
  const narrow = links.filter((link) => link.narrow === true).map(({ address }) => address);
  if (narrow.length > 0) {
    found.push(warning(
      `${name} is heard by short packets only over ${
        narrow.join(", ")
      }: give all cards and switches on ` +
        "the way the same MTU",
    ));
  }
  const lost = Object.entries(reach).filter(([, answers]) => !answers).map(([target]) => target);
  if (lost.length > 0) found.push(warning(`${name} does not reach ${lost.join(", ")}`));
  return found;
}

function error(text: string): Warning {
  return { level: "error", text };
}

function warning(text: string): Warning {
  return { level: "warning", text };
}
