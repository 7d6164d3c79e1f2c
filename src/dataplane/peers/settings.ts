/** The settings of the replication links of a volume. */
import type { LinkKeys } from "../../wire/link_auth.ts";
import type { PeerAddress } from "../control/messages.ts";
import type { ReplicaLink } from "./replica_link.ts";

/** Facts that stay. */
export interface ReplicationSettings {
  readonly cluster: string;
  readonly node: string;
  readonly volume: string;
  readonly keys: LinkKeys;
  readonly peers: readonly PeerAddress[];
  /** Bound and listening; they belong to the links from here on. */
  readonly listeners: readonly number[];
  readonly encrypt: boolean;
  readonly authenticate: boolean;
  /** Milliseconds without an acknowledgement from the peer's kernel. */
  readonly timeout: number;
  /** Only for a shared volume: takes over the link of a relay. */
  readonly relay?: ((link: ReplicaLink) => void) | undefined;
}
