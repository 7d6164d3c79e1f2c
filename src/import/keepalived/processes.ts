/** Translates a `vrrp_track_process` section into the settings of a check that runs `pgrep`. */

import { type Settings, tomlDuration } from "../result/toml.ts";
import { effective, type Item } from "../tree/item.ts";
import { takeDuration, takeInteger } from "../tree/values.ts";

/** The program with which a check looks for a process. */
export const PGREP = "/usr/bin/pgrep";
const INTERVAL = 1000;
/** The kernel truncates the name of a process to this length. */
const MAX_NAME_LENGTH = 15;
/** The limit of `fall` and `rise`. */
export const MAX_COUNT = 100;

/** The command that succeeds while the right number of processes is running. */
export function processCommand(section: Item): readonly string[] | undefined {
  const setting = (name: string) => effective(section.children, name);
  // keepalived ignores any further process statement.
  const [process] = section.all("process");
  if (!process?.value) return undefined;
  process.take(Infinity).differs(
    "a check looks for the process with pgrep once a second, and also counts zombies, whereas " +
      "keepalived noticed an exit immediately",
  );
  const match = matchOf(process, setting("param_match"), setting("full_command")?.take());
  const [quorum, most] = [setting("quorum"), setting("quorum_max")].map((it) =>
    it && takeInteger(it)
  );
  const least = most === 0 ? 0 : quorum ?? 1;
  if (least === 1 && most === undefined) return [PGREP, ...match];
  const limit = most === undefined ? "" : ` && [ "$n" -le ${most} ]`;
  return ["/bin/sh", "-c", `n=$(${PGREP} -c "$@"); [ "$n" -ge ${least} ]${limit}`, "sh", ...match];
}

/** keepalived compares literally. The anchor also keeps a pattern from matching the check itself. */
function matchOf(process: Item, mode: Item | undefined, full: Item | undefined): string[] {
  const literal = process.args.join(" ").replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
  const hasArguments = process.args.length > 1;
  if (!hasArguments && !mode && !full) {
    if (process.value.length > MAX_NAME_LENGTH) {
      process.requires(
        `the check never finds a name of more than ${MAX_NAME_LENGTH} characters; shorten it`,
      );
    }
    return ["-x", "--", literal];
  }
  const isPrefix = mode?.value === "initial" || mode?.value === "partial";
  mode?.take(isPrefix ? 1 : 0);
  if (hasArguments && mode?.value === "initial") return ["-f", `^${literal}`];
  return ["-f", `^${literal}${isPrefix || !hasArguments && !mode ? "( |$)" : "$"}`];
}

/** Converts keepalived's delays to an interval with `fall` and `rise` counts, rounding up. */
export function processTiming({ children }: Item, invert: boolean): Settings {
  const count = (key: string, name: string): Settings => {
    const item = effective(children, name, "delay");
    if (item === undefined) return [];
    const attempts = Math.ceil(takeDuration(item) / INTERVAL) + 1;
    if (attempts > MAX_COUNT) item.differs(`the longest delay is ${MAX_COUNT - 1} s`);
    return [[key, String(Math.min(attempts, MAX_COUNT))]];
  };
  return [
    ["interval", tomlDuration(INTERVAL)],
    ...count(invert ? "rise" : "fall", "terminate_delay"),
    ...count(invert ? "fall" : "rise", "fork_delay"),
  ];
}
