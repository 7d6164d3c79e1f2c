/** Translates the scripts, processes and interfaces that keepalived tracks into named checks. */

import { tomlArray, tomlString } from "../../base/quote.ts";
import type { Draft, GroupDraft, NodeDraft } from "../result/draft.ts";
import { optionalText, type Settings, tomlDuration, tomlTable } from "../result/toml.ts";
import { contentsOf, effective, type Item } from "../tree/item.ts";
import { refuseValue, takeDuration, takeInteger } from "../tree/values.ts";
import { commandOf, userOf } from "./scripts.ts";
import type { Side } from "./sides.ts";
import { effectOf, MAX_PRIORITY, ONLY_REPORTED, type Rank } from "./weights.ts";
import { virtualMacOf } from "./addresses.ts";
import { MAX_COUNT, processCommand, processTiming } from "./processes.ts";
import { reviewScript } from "./script_review.ts";

/** The shortest interval and timeout of a check, in milliseconds. */
const MIN_DURATION_MS = 100;

/** Each node's version of an instance or a sync group. The first one is translated. */
type Versions = readonly { readonly side: Side; readonly section: Item }[];

/** A check with keepalived's weight, for which 0 means that it is required. */
interface Tracked {
  readonly check: string;
  readonly weight: number;
  readonly source: Item;
}

/** Adds the checks of a group, which consists of these instances and perhaps a sync group. */
export function addChecks(
  instances: readonly Versions[],
  sync: Versions | undefined,
  ranks: readonly Rank[],
  group: GroupDraft,
  draft: Draft,
): void {
  const allowances = sync?.[0]?.section.all("sync_group_tracking_weight", "global_tracking");
  for (const item of allowances ?? []) item.take();
  const all = instances.flatMap((versions) => ownInterfaces(versions, group, draft));
  for (const versions of sync ? [...instances, sync] : instances) {
    const ignoresWeights = versions !== sync && allowances?.length === 0;
    for (const tracked of trackedInterfaces(versions, draft)) {
      if (ignoresWeights && tracked.weight !== 0) {
        tracked.source.differs(
          "keepalived ignores the weight in a sync group, so the check is required",
        );
      }
      all.push(ignoresWeights ? { ...tracked, weight: 0 } : tracked);
    }
    for (const tracked of trackedCommands("track_process", versions, draft)) {
      if (ignoresWeights && tracked.weight !== 0) {
        tracked.source.requires("the weight applies to the whole group, not only to this instance");
      }
      all.push(tracked);
    }
    for (const tracked of trackedCommands("track_script", versions, draft)) {
      if (ignoresWeights && tracked.weight !== 0) {
        tracked.source.differs(
          `keepalived ignores a weighted script of an instance in a sync group. ${ONLY_REPORTED}`,
        );
        group.checks.set(tracked.check, 0);
      } else all.push(tracked);
    }
  }
  const distinct = [...Map.groupBy(all, ({ check }) => check).values()].map(strictest);
  const weighted = distinct.filter(({ weight }) => weight !== 0);
  const { moves, differences } = effectOf(ranks, weighted.map(({ weight }) => weight));
  for (const { source } of weighted) for (const how of differences) source.differs(how);
  for (const { check, weight } of distinct) {
    group.checks.set(check, weight === 0 ? "required" : moves ? Math.abs(weight) : 0);
  }
}

/** A group lists a check only once. */
function strictest(uses: readonly Tracked[]): Tracked {
  const chosen = uses.find(({ weight }) => weight === 0) ?? uses[0]!;
  for (const { source } of uses.filter(({ weight }) => weight !== chosen.weight)) {
    source.differs("the group already tracks this, so this weight is ignored");
  }
  return chosen;
}

/** keepalived tracks the interface of an instance, and those of its addresses, without being told to. */
function ownInterfaces(versions: Versions, group: GroupDraft, draft: Draft): Tracked[] {
  const { section: source } = versions[0]!;
  const primary = versions.flatMap(({ section }) =>
    effective(section.children, "interface")?.value ?? []
  );
  const isUntracked = source.all("dont_track_primary").map((item) => item.take()).length > 0;
  const ignoreCarrier = () => group.settings.set("on_network_loss", tomlString("ignore"));
  if (isUntracked) ignoreCarrier();
  // Do not track the virtual MAC interface, which exists only while keepalived runs.
  const vmac = virtualMacOf(source)?.name;
  const others = contentsOf(source, "virtual_ipaddress", "virtual_ipaddress_excluded").flatMap(
    (line) => {
      const [device, exempt] = [line.args.indexOf("dev"), line.args.indexOf("no_track")];
      if (exempt >= 0) {
        line.takeAt(exempt);
        ignoreCarrier();
      }
      return device < 0 || exempt >= 0 ? [] : line.args[device + 1] ?? [];
    },
  ).filter((name) => name !== primary[0] && name !== vmac).map((name) => [name]);
  return [...isUntracked || primary.length < versions.length ? [] : [primary], ...others]
    .map((names) => ({ check: interfaceCheck(names, versions, false, draft), weight: 0, source }));
}

function trackedInterfaces(versions: Versions, draft: Draft): Tracked[] {
  const linesOf = ({ section }: Versions[number]) =>
    section.all("track_interface").flatMap(({ children }) => children);
  const [first = [], ...others] = versions.map(linesOf);
  const texts = (lines: readonly Item[]) => lines.map(({ text }) => text).sort().join();
  // If the nodes' lists differ only in interface names, assume that they describe the same
  // networks.
  const isRenamed = others.some((lines) => texts(lines) !== texts(first)) &&
    others.every((lines) =>
      lines.length === first.length &&
      lines.every(({ args }, at) => `${args}` === `${first[at]!.args}`)
    );
  const lists = versions.slice(0, isRenamed ? undefined : 1).map(({ section }) =>
    contentsOf(section, "track_interface")
  );
  return lists[0]!.map((source, index) => {
    const lines = lists.map((list) => list[index]!.take());
    const { weight = 0, invert = false } = lines.map((line) => weightOf(line))[0]!;
    const check = interfaceCheck(lines.map(({ name }) => name), versions, invert, draft);
    return { check, weight: invert ? -weight : weight, source };
  });
}

/** `labels` has one name for all nodes, or one for each version. */
function interfaceCheck(
  labels: readonly string[],
  versions: Versions,
  invert: boolean,
  draft: Draft,
): string {
  const names = labels.map((label) => label.split(":")[0]!);
  const value = new Set(names).size === 1
    ? tomlString(names[0]!)
    : tomlTable(versions.map(({ side }, index) => [side.node.name, tomlString(names[index]!)]));
  return draft.check(names[0]!, [
    ["interface", value],
    ...invert ? [["invert", "true"] as const] : [],
  ]);
}

/** How the sections that define a script or a process become checks. */
const KINDS = {
  track_script: { definition: "vrrp_script", command: scriptCommand, settings: scriptSettings },
  track_process: {
    definition: "vrrp_track_process",
    command: processCommand,
    settings: processTiming,
  },
} as const;

function trackedCommands(list: keyof typeof KINDS, versions: Versions, draft: Draft): Tracked[] {
  const kind = KINDS[list];
  const { side, section } = versions[0]!;
  return contentsOf(section, list).flatMap((source) => {
    const definitionOn = ({ definitions }: Side) =>
      definitions.get(`${kind.definition} ${source.name}`)?.take(1);
    const definition = definitionOn(side);
    const first = definition && kind.command(definition, draft);
    if (definition === undefined || first === undefined) {
      source.lose(
        definition
          ? `the check is missing from the group, because its ${kind.definition} could not be imported`
          : `no ${kind.definition} has this name`,
      );
      return [];
    }
    const commands = new Map(versions.map(({ side }) => {
      const own = definitionOn(side);
      return [side.node, own && kind.command(own, draft)];
    }));
    const preset = effective(definition.children, "weight");
    const { weight = 0, invert = false } = {
      ...preset && weightOf(preset, 0),
      ...weightOf(source.take()),
    };
    const check = draft.check(source.name, [
      ["command", commandByNode(commands, first, source, draft)],
      ...kind.settings(definition, invert, side),
      ...invert ? [["invert", "true"] as const] : [],
    ]);
    return [{ check, weight: invert ? -weight : weight, source }];
  });
}

/** One command in TOML, or a table if the commands of the nodes differ. */
function commandByNode(
  commands: ReadonlyMap<NodeDraft, readonly string[] | undefined>,
  first: readonly string[],
  source: Item,
  { nodes }: Draft,
): string {
  const data = nodes.filter(({ witness }) => !witness);
  const entries = data.map((node) => [node.name, tomlArray(commands.get(node) ?? first)] as const);
  const isSame = entries.every(([, command]) => command === tomlArray(first));
  for (const node of data) {
    if (commands.get(node) !== undefined || isSame && !commands.has(node)) continue;
    source.requires(
      `${node.name} has no command of its own, so it runs that of ${source.place.file}`,
    );
  }
  return isSame ? tomlArray(first) : tomlTable(entries);
}

function scriptCommand({ children }: Item, draft: Draft): readonly string[] | undefined {
  const line = effective(children, "script");
  const command = line && commandOf(line);
  if (command !== undefined) reviewScript(line!, "check", draft);
  return command;
}

function scriptSettings({ children }: Item, invert: boolean, side: Side): Settings {
  const setting = (name: string) => effective(children, name);
  const interval = timeOf(setting("interval")) ?? 1000;
  setting("init_fail")?.differs(
    "the first result of a check counts immediately, regardless of rise",
  );
  return [
    ...optionalText("user", userOf(setting("user"), 0) ?? userOf(side.user, 0)),
    ["interval", tomlDuration(interval)],
    // keepalived's default timeout is the interval.
    ["timeout", tomlDuration(timeOf(setting("timeout")) ?? interval)],
    // Swap `rise` and `fall` for an inverted check, because keepalived counts before it inverts.
    ...countOf("fall", setting(invert ? "rise" : "fall")),
    ...countOf("rise", setting(invert ? "fall" : "rise")),
  ];
}

/** Translates `weight N [reverse]`, where N is the argument at this index. */
function weightOf(item: Item, at = 1): { weight?: number; invert?: boolean } {
  if ([item.name, ...item.args][at] !== "weight") return {};
  const [number = "", direction = ""] = item.take(at + 1).args.slice(at);
  if (!/^[+-]?\d+$/.test(number) || Math.abs(+number) > MAX_PRIORITY) {
    refuseValue(item, `given a whole number from -${MAX_PRIORITY} to ${MAX_PRIORITY}`);
  }
  if (!/^(no_?)?reverse$/.test(direction)) return { weight: +number };
  item.takeAt(at + 1);
  return { weight: +number, invert: direction === "reverse" };
}

function timeOf(item: Item | undefined): number | undefined {
  const time = item && takeDuration(item);
  if (time && time < MIN_DURATION_MS) item!.differs(`the minimum is ${MIN_DURATION_MS} ms`);
  return time ? Math.max(time, MIN_DURATION_MS) : undefined;
}

function countOf(key: string, item: Item | undefined): Settings {
  const count = item === undefined ? 1 : takeInteger(item);
  if (count > MAX_COUNT) item!.differs(`the maximum is ${MAX_COUNT}`);
  return count > 1 ? [[key, String(Math.min(count, MAX_COUNT))]] : [];
}
