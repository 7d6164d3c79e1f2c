/** Forwards the actions of proposers and voters to the relevant checkers. */
import type { Message, VoterLogRecord } from "../../protocol/messages.ts";
import type { ConsensusObserver, ShowRegisters } from "../machine/agent_host.ts";
import type { InSyncWatch } from "./in_sync_watch.ts";
import type { OrderWatch } from "./order_watch.ts";
import { type RegisterClients, RegisterObserver } from "./register_clients.ts";
import type { CheckedWorld } from "./split_brain_watch.ts";

export class ConsensusWatch implements ConsensusObserver {
  readonly #world: CheckedWorld;
  readonly #clients: RegisterClients;
  readonly #inSync: InSyncWatch;
  readonly #order: OrderWatch;

  constructor(
    world: CheckedWorld,
    clients: RegisterClients,
    inSync: InSyncWatch,
    order: OrderWatch,
  ) {
    this.#world = world;
    this.#clients = clients;
    this.#inSync = inSync;
    this.#order = order;
  }

  /**
   * Returns the observer of a node's registers. It checks that each record that the node believes
   * to be chosen really is, and that its operations are consistent with those of the other nodes.
   */
  follow(node: string): ShowRegisters {
    const world = this.#world;
    const observer = new RegisterObserver(this.#clients, node);
    const claimed = new Map<string, unknown>();
    return (registers, carriedOut) => {
      for (const [name, { known }] of carriedOut ? registers : []) {
        if (!known?.record || claimed.get(name) === known.record) continue;
        claimed.set(name, known.record);
        world.registers.claimed(name, known.record);
      }
      if (world.survivors === null) observer.look(registers.values(), world.now, carriedOut);
    };
  }

  sent(body: Message): void {
    this.#world.registers.sent(body);
  }

  /**
   * Updates the register checker first, because the other checkers ask it which records are chosen.
   */
  persisted(voterId: string, record: VoterLogRecord): void {
    this.#world.registers.persisted(voterId, record);
    if (this.#world.survivors === null) this.#inSync.checkChosen();
    this.#order.look();
  }
}
