/** A client's request to a simulated data plane. */
import type { RequestKind } from "../../volume/types.ts";

export interface ClientRequest {
  readonly kind: RequestKind;
  readonly first: number;
  readonly blocks: number;
  readonly value: number;
  readonly fua: boolean;
  /** Called once with the outcome; `values` are those of the blocks that were read. */
  answered(errno: number, values: Int32Array): void;
}
