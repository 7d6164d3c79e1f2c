/** A client's request to a simulated data plane. */
import type { RequestKind } from "../../volume/types.ts";

export interface ClientRequest {
  readonly kind: RequestKind;
  readonly first: number;
  readonly blocks: number;
  readonly value: number;
  readonly fua: boolean;
  /**
   * Called once with the result of the request. For a read, `values` holds the content of the
   * blocks.
   */
  answered(errno: number, values: Int32Array): void;
}
