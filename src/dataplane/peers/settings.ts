/** The settings of the replication links of a volume. */
import type { LinkKeys, LinkNames } from "../../wire/link_auth.ts";
import type { ProtectionSettings } from "../../wire/link_protection.ts";
import type { PeerAddress } from "../control/messages.ts";
import type { ReplicaLink } from "./replica_link.ts";

export interface ReplicationSettings extends ProtectionSettings {
  readonly cluster: string;
  readonly node: string;
  readonly volume: string;
  readonly keys: LinkKeys;
  readonly peers: readonly PeerAddress[];
  /** The descriptors of listening sockets, of which `Replication` takes ownership. */
  readonly listeners: readonly number[];
  /** A connection is dropped after this many milliseconds without a TCP acknowledgement. */
  readonly timeout: number;
  /** Only for a shared volume: takes over the link of a relay. */
  readonly relay?: ((link: ReplicaLink) => void) | undefined;
}

/** Returns what this end states and accepts in a handshake. */
export function linkNames(settings: ReplicationSettings): LinkNames {
  return {
    cluster: settings.cluster,
    node: settings.node,
    peers: settings.peers.map((peer) => peer.node),
    relays: settings.relay !== undefined,
    volumes: [settings.volume],
    encrypt: settings.encrypt,
    authenticate: settings.authenticate,
  };
}

/** Decodes the cluster keys of a command, which has them in hexadecimal by id. */
export function linkKeys(active: number, keys: Readonly<Record<string, string>>): LinkKeys {
  const decoded = Object.entries(keys).map(([id, hex]) =>
    [Number(id), Uint8Array.fromHex(hex)] as const
  );
  return { active, keys: new Map(decoded) };
}
