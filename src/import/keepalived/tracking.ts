/** Reads the scripts, processes and interfaces that one node tracks. */

import { tomlString } from "../../base/quote.ts";
import type { GroupDraft } from "../result/draft.ts";
import { type Settings, tomlDuration } from "../result/toml.ts";
import { contentsOf, effective, type Item } from "../tree/item.ts";
import { refuseValue, takeDuration, takeInteger } from "../tree/values.ts";
import { virtualMacOf } from "./addresses.ts";
import type { Probe } from "./probes.ts";
import { MAX_COUNT, processCommand, processTiming } from "./processes.ts";
import { commandOf, userOf } from "./scripts.ts";
import type { Version } from "./sides.ts";
import { MAX_PRIORITY, ONLY_REPORTED } from "./weights.ts";

/** The shortest interval and timeout of a check, in milliseconds. */
export const MIN_DURATION_MS = 100;

/** The tests of one node for a group, which consists of these instances and perhaps a sync group. */
export function trackedProbes(
  instances: readonly Version[],
  sync: Version | undefined,
  group: GroupDraft,
): Probe[] {
  const allowances = sync?.section.all("sync_group_tracking_weight", "global_tracking");
  for (const item of allowances ?? []) item.take();
  const probes = instances.flatMap((version) => ownInterfaces(version, group));
  for (const version of sync ? [...instances, sync] : instances) {
    const isRestricted = version !== sync && allowances?.length === 0;
    const inSyncGroup = (probe: Probe) => isRestricted && typeof probe.weight === "number";
    for (const probe of trackedInterfaces(version)) {
      if (inSyncGroup(probe)) {
        probe.source.differs(
          "keepalived ignores the weight in a sync group, so the check is required",
        );
        probes.push({ ...probe, weight: "required" });
      } else probes.push(probe);
    }
    for (const probe of trackedCommands("track_process", version)) {
      if (inSyncGroup(probe)) {
        probe.source.requires("the weight applies to the whole group, not only to this instance");
      }
      probes.push(probe);
    }
    for (const probe of trackedCommands("track_script", version)) {
      if (inSyncGroup(probe)) {
        probe.source.requires(
          `keepalived ignores a weighted script of an instance in a sync group. ${ONLY_REPORTED}`,
        );
        probes.push({ ...probe, weight: "ignored" });
      } else probes.push(probe);
    }
  }
  return probes;
}

/** keepalived tracks the interface of an instance, and those of its addresses, without being told to. */
function ownInterfaces({ side, section: source }: Version, group: GroupDraft): Probe[] {
  const primary = effective(source.children, "interface")?.value;
  const isUntracked = source.all("dont_track_primary").map((item) => item.take()).length > 0;
  // The other nodes still have a check of their interfaces.
  const ignoreCarrier = () => group.settings.set("on_network_loss", tomlString("ignore"));
  if (isUntracked) ignoreCarrier();
  // Do not track the virtual MAC interface, which exists only while keepalived runs.
  const vmac = virtualMacOf(source)?.name;
  const others = contentsOf(source, "virtual_ipaddress", "virtual_ipaddress_excluded").flatMap(
    (line) => {
      const device = line.args.indexOf("dev");
      const exempt = line.args.indexOf("no_track");
      if (exempt >= 0) {
        line.takeAt(exempt);
        ignoreCarrier();
      }
      return device < 0 || exempt >= 0 ? [] : line.args[device + 1] ?? [];
    },
  ).filter((name) => name !== primary && name !== vmac);
  const labels = isUntracked || primary === undefined ? others : [primary, ...others];
  return labels.map((label) => ({ side, source, ...interfaceTest(label), weight: "required" }));
}

function trackedInterfaces({ side, section }: Version): Probe[] {
  return contentsOf(section, "track_interface").map((source) => (
    { side, source, ...interfaceTest(source.name), ...effectiveWeight(weightOf(source.take())) }
  ));
}

function interfaceTest(label: string): Pick<Probe, "name" | "command" | "builtIn" | "settings"> {
  const name = label.split(":")[0]!;
  const command = ["/bin/grep", "-qx", "1", `/sys/class/net/${name}/carrier`];
  return { name, command, builtIn: ["interface", tomlString(name)], settings: [] };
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

function trackedCommands(list: keyof typeof KINDS, { side, section }: Version): Probe[] {
  const kind = KINDS[list];
  return contentsOf(section, list).flatMap((source) => {
    const { name } = source;
    const definition = side.definitions.get(`${kind.definition} ${name}`)?.take(1);
    const command = definition && kind.command(definition);
    if (definition === undefined || command === undefined) {
      source.lose(
        definition
          ? `this is not tested, because its ${kind.definition} could not be imported`
          : `this is not tested, because no ${kind.definition} has this name`,
      );
      return [];
    }
    const preset = effective(definition.children, "weight");
    const { weight, invert } = effectiveWeight({
      ...preset && weightOf(preset, 0),
      ...weightOf(source.take()),
    });
    const user = list === "track_script"
      ? userOf(effective(definition.children, "user"), 0) ?? userOf(side.user, 0)
      : undefined;
    const settings = kind.settings(definition, invert);
    return [{ side, source, name, command, settings, user, invert, weight }];
  });
}

function scriptCommand({ children }: Item): readonly string[] | undefined {
  const line = effective(children, "script");
  return line && commandOf(line);
}

function scriptSettings({ children }: Item, invert: boolean): Settings {
  const setting = (name: string) => effective(children, name);
  const interval = timeOf(setting("interval")) ?? 1000;
  setting("init_fail")?.differs(
    "the first result of a check counts immediately, regardless of rise",
  );
  return [
    ["interval", tomlDuration(interval)],
    // keepalived's default timeout is the interval.
    ["timeout", tomlDuration(timeOf(setting("timeout")) ?? interval)],
    // Swap `rise` and `fall` for an inverted check, because keepalived counts before it inverts.
    ...countOf("fall", setting(invert ? "rise" : "fall")),
    ...countOf("rise", setting(invert ? "fall" : "rise")),
  ];
}

/** The weight 0 means that a test is required. `reverse` also changes the sign of a weight. */
function effectiveWeight(
  { weight = 0, invert = false }: ReturnType<typeof weightOf>,
): { weight: Probe["weight"]; invert: boolean } {
  if (weight === 0) return { weight: "required", invert };
  return { weight: invert ? -weight : weight, invert };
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
