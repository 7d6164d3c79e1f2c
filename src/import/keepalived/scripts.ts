/** Translates keepalived's tracked scripts into resources of kind `command`. */

import type { Draft, GroupDraft } from "../result/draft.ts";
import {
  optionalText,
  type Settings,
  tomlArray,
  tomlDuration,
  tomlTable,
  tomlText,
} from "../result/toml.ts";
import { effective, type Item } from "../tree/item.ts";
import { takeDuration, takeInteger } from "../tree/values.ts";
import type { Side } from "./sides.ts";

const NOTHING = ["/bin/true"];
/** The limit of `fall` and `rise`. */
const MAX_COUNT = 100;

const WEIGHT = "weights are not supported, so a failing check always moves the group. If it " +
  "fails on all nodes, bascule removes the addresses, whereas keepalived kept them. Delete the " +
  "check if you do not want that";
const CHECK = "the check runs only on the active node. If it fails, that node is banned from the " +
  "group for failure_timeout (10 minutes), whereas keepalived used it again as soon as the " +
  "check passed";

/** The group that is being built, and the node whose file it follows. */
export interface Context {
  readonly draft: Draft;
  readonly group: GroupDraft;
  readonly side: Side;
}

/** Adds the health check for one line of a `track_script` section. */
export function addCheck({ draft, group, side }: Context, tracked: Item): void {
  const section = side.scripts.get(tracked.name);
  if (section === undefined) return tracked.lose("no vrrp_script has this name");
  const setting = (name: string) => effective(section.take(1).children, name);
  const [script, interval, timeout, weight, fall, rise, user] = [
    "script",
    "interval",
    "timeout",
    "weight",
    "fall",
    "rise",
    "user",
  ].map(setting);
  const status = script && commandOf(script);
  const weighs = tracked.args[0] === "weight" ? tracked : weight;
  if (weight !== undefined && weighs !== weight) weight.dismiss("track_script overrides it");
  const isReversed = weighs?.args.includes("reverse") === true;
  if (status === undefined || isReversed) {
    return tracked.lose(
      `the check is missing from the group, because ${
        isReversed ? "reversed checks are not supported" : "its script could not be imported"
      }`,
    );
  }
  const amount = weighs === tracked
    ? Number(tracked.take(2).args[1])
    : weight && takeInteger(weight);
  if (amount !== undefined && amount !== 0) weighs!.differs(WEIGHT);
  tracked.differs(CHECK);
  const every = interval === undefined ? 1000 : takeDuration(interval) || 1000;
  group.resources.push({
    toml: commandTable(draft.freeName("resource", `${tracked.name}-${group.name}`), [
      ["start", tomlArray(NOTHING)],
      ["stop", tomlArray(NOTHING)],
      ["status", tomlArray(status)],
      ...optionalText("user", userOf(user, 0) ?? userOf(side.user, 0)),
      ["monitor_interval", tomlDuration(every)],
      // keepalived's default timeout is the interval.
      ["monitor_timeout", tomlDuration(timeout && takeDuration(timeout) || every)],
      ...countsOf(fall, rise),
    ]),
    hint: "Consider letting bascule manage the service that this script checks. " +
      'A resource such as "systemd:haproxy" starts, monitors and restarts it.',
  });
}

/** keepalived restarted nothing, so the first failure of the resource moves the group. */
function countsOf(...items: readonly (Item | undefined)[]): Settings {
  const counts = items.flatMap((item) => {
    const count = item === undefined ? 1 : takeInteger(item);
    if (count > MAX_COUNT) item!.differs(`the maximum is ${MAX_COUNT}`);
    return count > 1 ? [[item!.name, String(Math.min(count, MAX_COUNT))] as const] : [];
  });
  return [...counts, ["restarts", "0"]];
}

function commandTable(name: string, settings: Settings): string {
  return tomlTable([["kind", tomlText("command")], ["name", tomlText(name)], ...settings]);
}

/** Translates `USER [GROUP]`, which begins at this argument. */
export function userOf(item: Item | undefined, at: number): string | undefined {
  const [user, group] = item?.args.slice(at) ?? [];
  if (user === undefined) return undefined;
  item!.takeAt(at, at + 1);
  if (group !== undefined && group !== user) {
    item!.differs(`the script runs with the groups of ${user}, not with the group ${group}`);
  }
  return user;
}

/** Translates the command in the first argument. bascule uses a shell only if it is told to. */
export function commandOf(item: Item): readonly string[] | undefined {
  if (/[\u2018-\u201f]/.test(item.text)) {
    item.lose(
      "the command has curly quotes, which keepalived does not treat as quotes either; replace " +
        "them with straight quotes and import the file again",
    );
    return undefined;
  }
  const command = item.takeValue().trim();
  const isPlain = command.startsWith("/") && !/["'$`|&;<>()*?\\]/.test(command);
  return isPlain ? command.split(/\s+/) : ["/bin/sh", "-c", command];
}
