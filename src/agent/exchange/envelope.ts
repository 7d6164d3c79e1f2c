/** Encrypts and sends the fragments of the exchange, and opens those that arrive. */
import type { ReadonlyPeer, ReadonlyState } from "../../cluster/queries.ts";
import type { NodeIncarnation } from "../../protocol/messages.ts";
import {
  type Channel,
  claimsOf,
  encryptFragment,
  type Fragment,
  NONCE_BYTES,
  openFragment,
} from "../../wire/exchange.ts";
import type { KeyRing } from "../links/key_ring.ts";
import type { Links } from "../links/links.ts";
import type { ProfileStore } from "../profiles/profile_store.ts";

/** The parts of the agent that the exchange uses. */
export interface ExchangeParts {
  readonly state: Pick<ReadonlyState, "self" | "config" | "membership">;
  readonly keys: Pick<KeyRing, "keysFor">;
  readonly links: Pick<Links, "sendExchange">;
  readonly profiles?: Pick<ProfileStore, "current" | "of" | "merge">;
}

/** Returns null unless the datagram is from the current agent of a peer. */
export function openDatagram(
  { state: { self, config, membership }, keys }: ExchangeParts,
  datagram: Uint8Array,
): { readonly peer: ReadonlyPeer; readonly fragment: Fragment } | null {
  const { node, keyId } = claimsOf(datagram);
  const peer = membership.peers.get(node);
  const key = peer && keys.keysFor(node).keys.get(keyId);
  if (!peer?.heartbeat || key === undefined) return null;
  const direction = { cluster: config.cluster.name, from: peer, to: self };
  const fragment = openFragment(key, direction, datagram);
  return fragment && { peer, fragment };
}

export function sendFragment(
  { state: { self, config }, keys, links }: ExchangeParts,
  to: NodeIncarnation,
  fragment: Fragment,
  channel: Channel,
): void {
  const { active, keys: all } = keys.keysFor(to.node);
  const direction = { cluster: config.cluster.name, from: self, to };
  const nonce = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
  const key = { id: active, key: all.get(active)! };
  links.sendExchange(to.node, encryptFragment(key, direction, nonce, fragment, channel));
}

/** Whether only serial links reach a peer. They do not carry the exchange. */
export function isOnlySerial({ state }: ExchangeParts, peer: ReadonlyPeer): boolean {
  const { links = [] } = state.config.nodes.find(({ name }) => name === peer.node) ??
    {};
  const working = links.filter((_, index) => peer.links[index]?.up);
  return working.length > 0 && working.every((link) => "device" in link);
}
