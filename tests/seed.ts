/**
 * The seed of all randomized tests. It is fixed so that a commit always has the same result.
 * `BASCULE_SEED` overrides it.
 */
export const SEED = Number(Deno.env.get("BASCULE_SEED") ?? 1);

if (!Number.isSafeInteger(SEED)) throw new TypeError("BASCULE_SEED is not an integer");
