/** This node's list of client connections, and its copies of the lists of the other nodes. */
import type { ConnectionKey } from "../../base/connection_key.ts";
import { inSlices } from "../../os/process/turns.ts";
import type { NodeIncarnation } from "../../protocol/messages.ts";
import type { Fragment } from "../../wire/exchange.ts";
import { ListSession, MAX_CONNECTIONS } from "./list_session.ts";

interface ListEvents {
  /** Another node has added a connection to its list. */
  copied(key: ConnectionKey): void;
  /** An agent has ended with this connection in its list. */
  inherited(key: ConnectionKey): void;
  /** A connection did not fit into the list. */
  overflowed(): void;
}

/** The lists. The exchange carries their changes. */
export class ConnectionLists {
  /** Called when there is something new to send. */
  onChange = () => {};
  /** Returns the reachable nodes that do not receive the changes. */
  behind = (): string[] => [];
  readonly #own = new Map<ConnectionKey, number>();
  readonly #peers = new Map<string, { incarnation: number; session: ListSession }>();
  readonly #events: ListEvents;

  constructor(events: ListEvents) {
    this.#events = events;
  }

  /** Each connection of this node, with the number of the last scan that found it. */
  get own(): ReadonlyMap<ConnectionKey, number> {
    return this.#own;
  }

  get copies(): ReadonlySet<ConnectionKey>[] {
    return [...this.#peers.values()].map(({ session }) => session.copy);
  }

  /** Adds a connection, or records that a scan has found it again. */
  add(key: ConnectionKey, scan: number): void {
    const { size } = this.#own;
    if (size >= MAX_CONNECTIONS && !this.#own.has(key)) return this.#events.overflowed();
    if (this.#own.set(key, scan).size > size) this.#changed(key, true);
  }

  remove(key: ConnectionKey): void {
    if (this.#own.delete(key)) this.#changed(key, false);
  }

  /** Processes an authentic fragment from a peer. */
  receive(peer: NodeIncarnation, fragment: Fragment): void {
    for (const key of this.sessionWith(peer).receive(fragment)) this.#events.copied(key);
  }

  sessionWith({ node, incarnation }: NodeIncarnation): ListSession {
    const known = this.#peers.get(node);
    if (known?.incarnation === incarnation) return known.session;
    const session = new ListSession(this.#own.keys());
    this.#peers.set(node, { incarnation, session });
    void inSlices(known?.session.copy ?? [], this.#events.inherited);
    return session;
  }

  #changed(key: ConnectionKey, isListed: boolean): void {
    for (const { session } of this.#peers.values()) session.changed(key, isListed);
    this.onChange();
  }
}
