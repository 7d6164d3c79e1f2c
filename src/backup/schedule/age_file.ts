/** Keeps the ages of a volume's snapshots for the next agent and for the commands that it runs. */
import { bootId, boottimeMs } from "../../os/clock.ts";
import { Ages, type Birth, type Moment } from "../../snapshot/ages.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";

/** Reads both clocks. */
export function present(): Moment {
  return { wall: Date.now(), uptime: Math.floor(boottimeMs()) };
}

/** The ages that the agent has recorded during this boot. Only the agent may `write` them. */
export function openAges(state: string, volume: string, access: "read" | "write"): Ages {
  const path = `${state}/ages-${volume}.json`;
  const file = access === "write" ? new LazyFile(path) : null;
  return new Ages(read(path), (births) => file?.keep(JSON.stringify({ boot: bootId(), births })));
}

function read(path: string): Birth[] {
  try {
    const { boot, births } = JSON.parse(Deno.readTextFileSync(path));
    return boot === bootId() ? births.filter((birth: Birth) => Number.isFinite(birth[1])) : [];
  } catch {
    // The ages are then estimated from the wall clock, as after a reboot.
    return [];
  }
}
