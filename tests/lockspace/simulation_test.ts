/** The membership of GFS2 under random faults. `deno task mutate` shows that each rule is needed. */
import assert from "node:assert/strict";
import { FAULTS, simulate } from "./simulation.ts";

const WORLDS = 100;

Deno.test("GFS2 has one set of members, and no write follows the replay of its journal", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= WORLDS; seed++) {
    try {
      for (const event of simulate(seed).keys()) seen.add(event);
    } catch (cause) {
      throw new Error(`seed ${seed}: ${cause}`, { cause });
    }
  }
  // Breaks when the worlds no longer reach the situations that they are meant to check.
  for (const event of [...FAULTS, "missed uevent", "replay", "unmounted", "withdrawn", "write"]) {
    assert.ok(seen.has(event), `no world had the event ${event}`);
  }
});
