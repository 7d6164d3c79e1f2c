/**
 * Compares what the services of each group depend on. Every node sends its inventories to all others,
 * so that all of them report the same problems. The digests travel only in the encrypted exchange.
 * They do not depend on the cluster key, so a key rotation changes nothing. The same document carries
 * the profiles of the groups.
 */
import { resolve } from "node:path";
import { errorMessage } from "../../../base/errors.ts";
import { isAlive, type ReadonlyPeer } from "../../../cluster/queries.ts";
import { groupsNamed } from "../../../config/constraints/instances.ts";
import type { Inventory } from "../../../resource/comparison/inventory.ts";
import type { Subject } from "../../../resource/comparison/subjects.ts";
import { referencedFiles } from "../../../resource/host/named_files.ts";
import { differencesOf, unmatched } from "../../../status/comparison/differences.ts";
import { scopeOf } from "../../../status/comparison/scope.ts";
import type { Gap, GroupComparison } from "../../../status/comparison/types.ts";
import { logText } from "../../../status/logging.ts";
import type { Fragment } from "../../../wire/exchange.ts";
import { type ExchangeParts, isOnlySerial, sendFragment } from "../envelope.ts";
import type { Profiles } from "../../profiles/profile_store.ts";
import {
  decodeInventories,
  encodeInventories,
  type Inventories,
  keyOf,
  profilesIn,
} from "./document.ts";
import { OwnInventories, SCAN_TIMEOUT } from "./own_inventories.ts";
import { type Edition, Transfer } from "./transfer.ts";

/** Milliseconds between two rounds. While the nodes differ, a repair should be noticed soon. */
const PAUSES = { equal: 60_000, differing: 10_000 } as const;

interface Session {
  readonly incarnation: number;
  readonly transfer: Transfer;
  inventories: Inventories;
}

/** The comparison with all peers. */
export class Comparison {
  status: readonly GroupComparison[] = [];
  readonly #parts: ExchangeParts;
  readonly #now: () => number;
  readonly #own: OwnInventories;
  readonly #sessions = new Map<string, Session>();
  /** Since when the inventories of each reachable node have been expected. */
  readonly #expected = new Map<string, number>();
  #subjects = new Map<string, Subject>();
  #edition: Edition & { readonly of: Inventories; readonly profiles?: Profiles | undefined };
  #roundAt = -Infinity;
  /** Everything from which `status` was computed. */
  #inputs: readonly unknown[] = [];

  /** @param now a clock in milliseconds that does not count a pause of the agent */
  constructor(parts: ExchangeParts, now: () => number) {
    this.#parts = parts;
    this.#now = now;
    this.#own = new OwnInventories(now);
    this.#edition = { number: 0, bytes: new Uint8Array(), of: this.#own.current };
  }

  /** Applies a new configuration. */
  follow(subjects: readonly Subject[]): void {
    this.#subjects = new Map(subjects.map((subject) => {
      const known = this.#subjects.get(keyOf(subject));
      return [keyOf(subject), JSON.stringify(known) === JSON.stringify(subject) ? known! : subject];
    }));
    this.#roundAt = -Infinity;
    this.#expected.clear();
    // A peer may have applied a push earlier, and sent the profile of a group that is new here.
    for (const [node, { inventories }] of this.#sessions) this.#takeProfiles(node, inventories);
  }

  /** Starts the work that is due, and updates `status`. It is called about once a second. */
  tick(): void {
    const { self, membership: { peers } } = this.#parts.state;
    const [now, { current }] = [this.#now(), this.#own];
    const differs = this.status.some(({ differences }) => differences.length > 0);
    if (now - this.#roundAt >= (differs ? PAUSES.differing : PAUSES.equal)) this.#beginRound();
    const profiles = this.#isDataNode(self.node) ? this.#parts.profiles?.current : undefined;
    if (this.#edition.of !== current || this.#edition.profiles !== profiles) {
      const number = this.#edition.number + 1;
      this.#edition = {
        number,
        bytes: encodeInventories(current, profiles),
        of: current,
        profiles,
      };
    }
    const inputs: unknown[] = [this.#subjects, current, this.#isOverdue(self.node)];
    for (const peer of peers.values()) {
      if (!isAlive(peer)) {
        this.#expected.delete(peer.node);
        continue;
      }
      const [{ transfer, inventories }, why] = [this.#sessionWith(peer), this.#whyNot(peer)];
      if (why === null) transfer.offer(this.#edition);
      inputs.push(inventories, why, this.#isOverdue(peer.node));
    }
    const before = this.#inputs;
    if (inputs.length === before.length && inputs.every((it, at) => it === before[at])) return;
    this.#inputs = inputs;
    this.status = [...this.#subjects].map(([key, subject]) => this.#compare(key, subject));
  }

  /** Processes an authentic fragment. */
  receive(peer: ReadonlyPeer, fragment: Fragment): void {
    const session = this.#sessionWith(peer);
    const bytes = session.transfer.receive(fragment);
    if (bytes === null) return;
    session.inventories = decodeInventories(bytes);
    this.#takeProfiles(peer.node, session.inventories);
    // The peer may have applied a push before this node.
    this.#expected.delete(peer.node);
  }

  /** Ends a running scan. */
  close(): void {
    this.#own.close();
  }

  #takeProfiles(node: string, inventories: Inventories): void {
    if (this.#isDataNode(node)) this.#parts.profiles?.merge(profilesIn(inventories));
  }

  #isDataNode(node: string): boolean {
    return this.#parts.state.config.nodes.some(({ name, witness }) => name === node && !witness);
  }

  #beginRound(): void {
    const { self: { node }, config } = this.#parts.state;
    this.#roundAt = this.#now();
    const subjects = this.#subjects;
    const own = new Map([...subjects].filter(([, { nodes }]) => nodes.includes(node)));
    const covered = () => [
      ...[config.file, config.cluster.keyFile].map((path) => resolve(path)),
      ...referencedFiles(config).filter(({ kind }) => kind === "script").map(({ path }) => path),
    ];
    this.#own.refresh(own, covered).then(
      () => subjects !== this.#subjects && (this.#roundAt = -Infinity),
      (error) => logText("error", `${node} cannot scan its services: ${errorMessage(error)}`),
    );
  }

  #compare(key: string, { group, nodes, leads }: Subject): GroupComparison {
    const { self, config, membership: { peers } } = this.#parts.state;
    const found = new Map<string, Inventory>();
    const gaps: Gap[] = [];
    for (const node of nodes) {
      const peer = peers.get(node);
      if (node !== self.node && !(peer && isAlive(peer))) continue;
      const why = peer ? this.#whyNot(peer) : null;
      const inventory = (peer ? this.#sessionWith(peer).inventories : this.#own.current)[key];
      if (why === null && inventory !== undefined) {
        found.set(node, inventory);
        if (inventory.failure !== undefined) gaps.push({ node, reason: inventory.failure });
      } else if (leads.length > 0 && this.#isOverdue(node)) {
        // Without leads, only a node that has the profile makes a list.
        const reason = why ?? `${self.node} has received no list of files from ${node}`;
        gaps.push({ node, reason, ...(why !== null && { unsupported: true as const }) });
      }
    }
    if (found.size === nodes.length) {
      gaps.push(...unmatched(groupsNamed(config.groups, group)[0]?.compare ?? [], found));
    }
    const [differences, compared] = [differencesOf(found), scopeOf(found)];
    return { group, nodes: [...found.keys()], differences, gaps, compared };
  }

  #isOverdue(node: string): boolean {
    if (!this.#expected.has(node)) this.#expected.set(node, this.#now());
    return this.#now() - this.#expected.get(node)! > SCAN_TIMEOUT;
  }

  #whyNot(peer: ReadonlyPeer): string | null {
    return isOnlySerial(this.#parts, peer) ? `only a serial link reaches ${peer.node}` : null;
  }

  #sessionWith({ node, incarnation }: ReadonlyPeer): Session {
    if (this.#sessions.get(node)?.incarnation !== incarnation) {
      const send = (fragment: Fragment) =>
        sendFragment(this.#parts, { node, incarnation }, fragment, "inventories");
      this.#sessions.set(node, { incarnation, transfer: new Transfer(send), inventories: {} });
      this.#expected.delete(node);
    }
    return this.#sessions.get(node)!;
  }
}
