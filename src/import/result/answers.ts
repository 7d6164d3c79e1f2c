/** Applies the values that the old files lack and that the user gave as options or as answers. */

import { listed } from "../../base/format.ts";
import { parseSize } from "../../config/syntax/units.ts";
import { isQualifiedName } from "../../config/sections/udp_link.ts";
import { parseIp, whyNoHost } from "../../config/values/address.ts";
import { isNodeName } from "../../config/values/names.ts";
import type { AgentDraft } from "./fence_devices.ts";
import { AnswerError, ImportError } from "../tree/item.ts";
import type { Draft, NodeDraft } from "./draft.ts";

/** A node as the user describes it. */
export interface Machine {
  readonly name: string;
  readonly addresses: readonly string[];
  /** The placeholder that it replaces, if the user was asked about one. */
  readonly replaces?: string;
}

/** The user's additions to the old files. */
export interface Answers {
  readonly servers?: readonly Machine[];
  readonly witness?: Machine | undefined;
  readonly fence?: string | undefined;
  /** The user's fence agents. They replace the imported fence devices of their nodes. */
  readonly fenceAgents?: readonly (AgentDraft & { readonly node: string })[];
  readonly survivor?: boolean;
  /** Each is `VOLUME=SIZE`, or only a size if there is one volume. */
  readonly sizes?: readonly string[];
}

/** File systems use whole blocks of this size, so the rest of a device holds no data. */
const BLOCK = 4096;

/** The size of the volume that replaces a device of this many bytes. */
export function volumeSize(bytes: number): number {
  return bytes - bytes % BLOCK;
}

/** The host names of the nodes that the old files do not name. */
export interface RealNames {
  /** By the alias of a placeholder, or by a label. */
  readonly names: ReadonlyMap<string, string>;
  /** The steps that ask to confirm the names that only the order of the arguments has assigned. */
  readonly guesses: readonly string[];
}

/** Determines which placeholder each new name replaces: the one with its address, or the next. */
export function realNamesOf(draft: Draft, { servers = [], witness }: Answers): RealNames {
  const names = new Map<string, string>();
  const keyOf = (node: NodeDraft) => node.alias ?? node.name;
  const free = (isWitness: boolean) =>
    draft.nodes.filter((node) =>
      (node.isPlaceholder || node.isLabel && !servers.some((it) => it.name === node.name)) &&
      node.witness === isWitness && !names.has(keyOf(node))
    ).sort((a, b) => a.serial - b.serial);
  const replace = (node: NodeDraft | undefined, { name }: Machine) =>
    node !== undefined && names.set(keyOf(node), name);
  const unmatched = servers.filter((server) => {
    const { name, addresses, replaces } = server;
    const owners = addresses.map((address) => draft.nodeAt(address));
    const node = free(false).find((each) => each.name === replaces) ??
      free(false).find((each) => owners.includes(each)) ??
      free(false).find((each) => each.name === name);
    return !replace(node, server) && draft.findNode(name)?.isPlaceholder !== false;
  });
  // A label such as a router ID may be the real host name, so rename such nodes only if the
  // placeholders do not suffice.
  const placeholders = free(false).filter((node) => node.isPlaceholder);
  const rest = unmatched.length > placeholders.length ? free(false) : placeholders;
  const pairs = unmatched.slice(0, rest.length).map((server, index) => {
    const node = rest[index]!;
    replace(node, server);
    return `${server.name} is ${node.origin ?? `the node with the ID ${node.name}`}`;
  });
  if (witness !== undefined) replace(free(true)[0], witness);
  const guess = `check that ${listed(pairs)}. The old files lack the addresses of the nodes, so ` +
    "the names were assigned in the order of the arguments";
  return { names, guesses: pairs.length > 0 && rest.length > 1 ? [guess] : [] };
}

/**
 * Applies the answers to a draft whose placeholders already have their real names.
 *
 * @throws {ImportError} if an answer is invalid
 */
export function applyAnswers(draft: Draft, answers: Answers): void {
  const { servers = [], witness, fence, survivor = false, sizes = [] } = answers;
  for (const server of servers) {
    const data = draft.nodes.filter((node) => !node.witness).map(({ name }) => name);
    if (data.length >= 2 && draft.findNode(server.name) === undefined) {
      throw new AnswerError(
        "--server",
        `the old cluster has no node ${server.name}; its nodes are ${data.join(", ")}`,
      );
    }
    addMachine(draft, server, "--server");
  }
  if (witness !== undefined) {
    if (draft.findNode(witness.name)?.witness === false) {
      throw new AnswerError(
        "--witness-node",
        `${witness.name} is a data node; use a third machine`,
      );
    }
    addMachine(draft, witness, "--witness-node").witness = true;
  }
  if (fence !== undefined || survivor) {
    if (draft.nodes.length > 2 || witness !== undefined || fence !== undefined && survivor) {
      throw new ImportError(
        "--fence and --survivor exclude each other, and they apply only to a two-node cluster " +
          "without a witness",
      );
    }
    if (fence?.startsWith("/") === false) {
      throw new AnswerError("--fence", `${fence} is not an absolute path`);
    }
    draft.cluster.quorum = survivor ? "survivor" : "fencing";
    if (fence !== undefined) draft.cluster.fence = fence;
  }
  applyFenceAgents(draft, answers);
  for (const size of sizes) applySize(draft, size);
}

function applyFenceAgents(draft: Draft, { fenceAgents = [], fence, survivor }: Answers): void {
  if (fenceAgents.length > 0 && (fence !== undefined || survivor)) {
    throw new ImportError("--fence-agent cannot be combined with --fence or --survivor");
  }
  for (const agent of fenceAgents) {
    const node = draft.findNode(agent.node);
    if (node?.witness !== false) {
      const data = draft.nodes.filter(({ witness }) => !witness).map(({ name }) => name);
      // The text is not quoted, because it may contain a password.
      throw new AnswerError("--fence-agent", `begin with one of the data nodes ${data.join(", ")}`);
    }
    node.fence.push([agent]);
  }
}

function addMachine(draft: Draft, { name, addresses }: Machine, option: string): NodeDraft {
  if (!isNodeName(name) || parseIp(name) !== undefined) {
    throw new ImportError(`${option}: ${JSON.stringify(name)} is not a valid host name`);
  }
  const node = draft.node(name);
  if (option === "--server") node.isMember = true;
  if (option === "--witness-node" && addresses.length === 1 && isQualifiedName(addresses[0]!)) {
    node.dnsName = addresses[0]!;
    node.links = [];
    return node;
  }
  const links = addresses.map((address) => {
    const ip = parseIp(address);
    const owner = ip && draft.nodeAt(ip.text);
    const problem = ip === undefined
      ? "is not an IP address"
      : whyNoHost(ip) ?? (owner && owner !== node ? `belongs to ${owner.name}` : undefined);
    if (problem !== undefined) throw new ImportError(`${option}: ${address} ${problem}`);
    return ip!.text;
  });
  if (links.length === 0) return node;
  for (const address of node.links) node.addresses.add(address);
  node.links = [...new Set(links)];
  return node;
}

function applySize({ volumes }: Draft, answer: string): void {
  const [text = "", name] = answer.split("=").reverse();
  const volume = volumes.find((each) =>
    name === undefined ? volumes.length === 1 : each.name === name
  );
  if (volume === undefined) {
    const names = volumes.map((each) => each.name).join(", ");
    throw new AnswerError(
      "--size",
      names ? `specify VOLUME=SIZE for one of ${names}` : "there is no volume",
    );
  }
  // blockdev prints a number of bytes without a unit.
  const read = parseSize(/^\d{7,}$/.test(text) ? `${text}B` : text);
  if ("error" in read) throw new AnswerError("--size", read.error);
  if (read.value < BLOCK) throw new AnswerError("--size", `${text} is too small for a volume`);
  volume.size = volumeSize(read.value);
}
