/** Keeps the ages of a volume's snapshots for the next agent and for the commands that it runs. */
import { type StatePath, statePath } from "../../base/state_entries.ts";
import { bootId, boottimeMs } from "../../os/clock.ts";
import { Ages, type Birth, type Moment } from "../../snapshot/ages.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";
import { readState } from "../../os/disk/read_state.ts";
import { list, name, object, type Shape, ShapeError } from "../../wire/shape.ts";

const birth: Shape<Birth> = (value, path) => {
  if (Array.isArray(value) && Number.isFinite(value[1])) return [value[0], value[1]];
  throw new ShapeError(`${path} must be two times`);
};
const shape = object({ boot: name, births: list(birth) }, "drop");

/** Reads both clocks. */
export function present(): Moment {
  return { wall: Date.now(), uptime: Math.floor(boottimeMs()) };
}

/** The ages that the agent has recorded during this boot. Only the agent may `write` them. */
export function openAges(state: string, volume: string, access: "read" | "write"): Ages {
  const path = statePath(state, `ages-${volume}.json`);
  const file = access === "write" ? new LazyFile(path) : null;
  return new Ages(read(path), (births) => file?.keep(JSON.stringify({ boot: bootId(), births })));
}

/** Without the file, the ages are estimated from the wall clock, as after a reboot. */
function read(path: StatePath): readonly Birth[] {
  const stored = readState(path, shape);
  return stored?.boot === bootId() ? stored.births : [];
}
