/**
 * Compares every restored byte after random sequences of events. `BASCULE_COPY_SEEDS` sets the number
 * of sequences, and `BASCULE_SEED` the first of them.
 */
import { longIf } from "../long.ts";
import { test } from "./images.ts";
import { Life } from "./model/life.ts";

const FIRST = Number(Deno.env.get("BASCULE_SEED") ?? 1);
/** Further seeds, up to a total of 40, are long tests. */
const SEEDS = Number(Deno.env.get("BASCULE_COPY_SEEDS") ?? 3);

for (let seed = FIRST; seed < FIRST + Math.max(SEEDS, 40); seed++) {
  // Breaks when repaired damage reaches a copy or a rollback, or when histories are confused.
  longIf(seed >= FIRST + SEEDS, test)(
    `copies restore what was written, with seed ${seed}`,
    async (root) => {
      const life = new Life(seed, root);
      try {
        for (let rounds = seed % 4 === 0 ? 3 : 1; rounds > 0; rounds--) await life.round();
      } catch (cause) {
        throw new Error(`${(cause as Error).message}, after: ${life.log.join(", ")}`, { cause });
      }
    },
  );
}
