/** The operations that every provider offers for one address. */

/** The provider has rejected a request for a reason that a retry does not remove. */
export class Refusal extends Error {
  override readonly name = "Refusal";
}

/** Limits one operation. */
export interface Call {
  readonly signal: AbortSignal;
  /** Throws if this node may not claim now. It is called immediately before each request. */
  readonly permit?: () => void;
}

/**
 * There is no release, because a late release by the previous owner would cut off the new one. No
 * error contains credentials.
 */
export interface ProviderApi {
  /** The identifier of the machine to which the address leads, or null if there is none. */
  holder(call: Call): Promise<string | null>;
  /** Points the address at this node. The effect may come later. */
  claim(call: Call): Promise<void>;
  /** Rejects if a claim is known to fail or to be useless. Changes nothing. */
  verify(call: Call): Promise<void>;
  /** The least milliseconds between routine requests that preserve the budget for a failover. */
  spacing?(): number;
}
