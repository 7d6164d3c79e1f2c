/** The types of the two-replica simulation in `harness.ts`. */

import type {
  ReplicationProtocol,
  ResyncSettings,
  SplitBrainPolicy,
  VerifySettings,
} from "../../src/config/types.ts";
import type { RequestKind } from "../../src/volume/types.ts";
import type { openVolume } from "../../src/volume/volume.ts";

/** A scheduled action, such as the completion of disk I/O. */
export interface Pending {
  readonly what: string;
  readonly node: number;
  readonly run: () => void;
  /** The action does not run before this time. */
  readonly dueAt?: number;
  /** For disk I/O, applies the partial effect that it has if the node crashes first. */
  readonly crash?: (power: boolean) => void;
}

export interface WorldOptions {
  /** Opens each replica in place of `openVolume`. */
  readonly open?: typeof openVolume;
  readonly seed?: number;
  readonly extents?: number;
  readonly logSlots?: number;
  /** Whether the metadata follows the data, so that it moves when the volume grows. */
  readonly internalMetadata?: boolean;
  readonly volatileCache?: boolean;
  readonly protocol?: ReplicationProtocol;
  readonly blank?: "zero" | "unknown" | "no";
  readonly timeout?: number;
  readonly soleBoot?: boolean;
  readonly resync?: Partial<ResyncSettings>;
  readonly verify?: VerifySettings;
  readonly afterSplitBrain?: SplitBrainPolicy;
  /** The default is `hand-over`. */
  readonly onIoError?: "detach" | "hand-over";
}

/** A client's request. */
export interface Request {
  readonly id: number;
  readonly node: number;
  readonly life: number;
  readonly kind: RequestKind;
  readonly blocks: readonly number[];
  readonly value: number;
  readonly fua: boolean;
  buffer: number;
  /** How often the volume has reported progress on the request through `VolumeIo.began`. */
  moves: number;
  answered: number | null;
}
