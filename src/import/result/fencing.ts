/**
 * Assigns the fence devices to the nodes, and decides how the cluster uses them. A fence that
 * switches off the wrong machine, or only one of two power supplies, would let two nodes serve, so
 * every doubtful device or level is left out and reported.
 *
 * @module
 */

import type { Draft, NodeDraft } from "./draft.ts";
import { isSecretName } from "../tree/account.ts";
import type { AgentDraft, Device, Level } from "./fence_devices.ts";

/** Devices that fence a node together, and the level that specifies this. */
interface Use {
  readonly node: NodeDraft;
  readonly devices: readonly Device[];
  readonly level?: Level;
}

const NO_TARGET =
  "the configuration does not specify which single node this device switches off; " +
  "add it to the fence of that node (option --fence-agent)";

/** Sets the fence of each data node, unless the user has given one. */
export function assignDevices(draft: Draft): void {
  const { fenceDevices, fenceLevels, cluster } = draft;
  const isReplaced = cluster.fence !== undefined || cluster.quorum === "survivor";
  const data = draft.nodes.filter(({ witness }) => !witness);
  const all = data.flatMap((node) => usesFor(node, draft));
  const ambiguous = fenceDevices.filter((device) =>
    device.isFixed &&
    new Set(all.filter((use) => use.devices.includes(device)).map(({ node }) => node)).size > 1
  );
  const sound = all.filter(({ devices }) => !devices.some((each) => ambiguous.includes(each)));
  const uses = isReplaced ? [] : sound.filter(({ node }) => node.fence.length === 0);
  for (const { node, devices } of uses) {
    const method = devices.map((device) => agentFor(device, node, draft));
    // The ha.cf of each node lists the same devices.
    if (!node.fence.some((other) => keyOf(other) === keyOf(method))) node.fence.push(method);
  }
  const replaced = "an option of the import replaces it";
  for (const device of fenceDevices) {
    const isIn = (some: readonly Use[]) => some.some(({ devices }) => devices.includes(device));
    if (isIn(uses)) continue;
    const isUnclear = ambiguous.includes(device) || device.isFixed && device.hosts.size === 0;
    const unused = "it belongs to no data node, or to no fencing level that was carried over";
    if (isIn(sound)) device.source.lose(replaced, "difference");
    else device.source.lose(isUnclear ? NO_TARGET : unused);
  }
  for (const level of fenceLevels) {
    const isIn = (some: readonly Use[]) => some.some((use) => use.level === level);
    if (isIn(uses) || level.target === undefined) continue;
    if (isIn(sound)) level.source.lose(replaced, "difference");
    else {
      level.source.lose(
        `the level with ${level.ids.join(", ")} applies to no data node, or not all of its ` +
          "devices were carried over",
      );
    }
  }
}

/** Like Pacemaker, this uses only the levels of a node if it has any, and otherwise every device. */
function usesFor(node: NodeDraft, draft: Draft): Use[] {
  const { fenceDevices, fenceLevels } = draft;
  const isFor = (device: Device) => hostOf(device, node, draft) !== undefined;
  const named = fenceLevels.filter(({ target }) =>
    typeof target === "string" && draft.findNode(target) === node
  );
  const levels = named.length > 0
    ? named
    : fenceLevels.filter(({ target }) => target instanceof RegExp && target.test(node.name));
  if (levels.length === 0) {
    return fenceDevices.filter((device) => device.hosts.size > 0 ? isFor(device) : !device.isFixed)
      .filter((device) => !needsOthers(device, node, draft))
      .map((device) => ({ node, devices: [device] }));
  }
  return levels.toSorted((a, b) => a.index - b.index).flatMap((level) => {
    const devices = level.ids.flatMap((id) =>
      fenceDevices.find((each) => each.id === id && (each.hosts.size === 0 || isFor(each))) ?? []
    );
    return devices.length > 0 && devices.length === level.ids.length
      ? [{ node, devices, level }]
      : [];
  });
}

/** A level whose target was not understood may be that of this node. */
function needsOthers({ id, source }: Device, node: NodeDraft, { fenceLevels }: Draft): boolean {
  if (!fenceLevels.some(({ ids }) => ids.length > 1 && ids.includes(id))) return false;
  source.requires(`it is not used for ${node.name}, because it may control only one power supply`);
  return true;
}

function hostOf({ hosts }: Device, node: NodeDraft, draft: Draft): string | undefined {
  return [...hosts].find(([name]) => draft.findNode(name) === node)?.[1];
}

function agentFor(device: Device, node: NodeDraft, draft: Draft): AgentDraft {
  const { hostParameter, hosts, parameters, source } = device;
  if (hostParameter === undefined) return device;
  if (hosts.size === 0) {
    source.requires(
      `the device has no list of nodes, so each node's name is used as its ${hostParameter}; ` +
        "check that the device knows the nodes by these names",
    );
  }
  const host = hostOf(device, node, draft) ?? node.name;
  return { ...device, parameters: new Map([...parameters, [hostParameter, host]]) };
}

function keyOf(method: readonly AgentDraft[]): string {
  return JSON.stringify(
    method.map(({ agent, parameters, files }) => [agent, ...parameters, ...files]),
  );
}

/** Two nodes fence each other. With more voters, only a group on shared storage needs the fence. */
export function chooseFencing(draft: Draft): void {
  const { nodes, groups, cluster, notes } = draft;
  const agents = nodes.flatMap(({ fence }) => fence.flat());
  const lacking = nodes.filter(({ witness, fence }) => !witness && fence.length === 0);
  const isComplete = agents.length > 0 && lacking.length === 0;
  if (isComplete && nodes.length === 2 && !nodes.some(({ witness }) => witness)) {
    cluster.quorum = "fencing";
  }
  const requiresFence = isComplete && cluster.quorum === "majority";
  for (
    const { name, sharedDisks, networkMounts, settings } of groups.filter((each) =>
      !each.everywhere
    )
  ) {
    if (requiresFence && sharedDisks.length + networkMounts.length > 0) {
      settings.set("requires_fence", "true");
    }
    for (const path of cluster.quorum === "fencing" ? [] : networkMounts) {
      notes.failover.add(
        `${path} of group ${name} is a network file system, to which the old node can still send ` +
          "cached writes after a failover. " + (requiresFence
            ? "The group has requires_fence = true for that reason"
            : "To prevent that, give each data node a fence and set requires_fence = true"),
      );
    }
    for (const disk of sharedDisks) {
      notes.failover.add(
        `check that ${disk} of group ${name} is shared storage, because it is not replicated` +
          (requiresFence
            ? ". The group has requires_fence = true for that reason"
            : cluster.quorum === "fencing"
            ? ""
            : ". If it is, give each data node a fence and set requires_fence = true"),
      );
    }
  }
  if (agents.length === 0) return;
  draft.hasPassword ||= agents.some(({ parameters }) => [...parameters.keys()].some(isSecretName));
  notes.failover.add(
    'install the package fence-agents, and run "bascule check --host" and "bascule fence --check" ' +
      "on each data node",
  );
  for (const { name } of lacking) {
    notes.failover.add(
      `${name} cannot be fenced: add its fence (option --fence-agent ${name}=AGENT,…)`,
    );
  }
  if (requiresFence && groups.every(({ settings }) => !settings.has("requires_fence"))) {
    notes.failover.add(
      "with three or more nodes, a failover fences no node unless the group has requires_fence = " +
        "true. Set that on every group that uses a shared disk or a network file system. If " +
        "there is none, you can remove the fence entries",
    );
  }
}
