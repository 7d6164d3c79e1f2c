/** Translates keepalived's notify scripts into hooks. */

import { shellQuote, tomlArray, tomlString } from "../../base/quote.ts";
import type { Draft, GroupDraft } from "../result/draft.ts";
import { optionalText, type Settings, tomlTable } from "../result/toml.ts";
import { effective, type Item } from "../tree/item.ts";
import { commandOf, userOf } from "./scripts.ts";
import type { Side, Version } from "./sides.ts";

/** keepalived's states, and the corresponding events. */
const EVENTS = { MASTER: "active", BACKUP: "passive", FAULT: "fault", STOP: "shutdown" } as const;

const HOOK = "the script becomes a hook. Unlike in keepalived, the hooks of a group run one at a " +
  "time and are killed after 30 s (timeout), and an active node that shuts down runs the BACKUP " +
  "scripts before the STOP scripts";

const TIME_LIMIT = "the script is killed after 30 s; if it can need longer, raise the " +
  "timeout of its hook";

/** Adds the scripts of an instance or a sync group. Each node keeps the scripts of its own file. */
export function addHooks(
  versions: readonly Version[],
  sides: readonly Side[],
  group: GroupDraft,
  draft: Draft,
): void {
  // keepalived starts "notify" after the script for the specific state.
  const scripts = [false, true].flatMap((isGeneric) =>
    versions.flatMap((version) => scriptsOf(version, isGeneric))
  );
  for (const same of Map.groupBy(scripts, ({ settings }) => tomlTable(settings)).values()) {
    const nodes = same.map(({ node }) => node);
    const isEverywhere = group.banned.size === 0 &&
      sides.every(({ node }) => nodes.includes(node.name));
    const { event, settings } = same[0]!;
    const name = draft.freeName("hook", `${group.name}-${event}`);
    const where: Settings = isEverywhere ? [] : [["nodes", tomlArray(nodes)]];
    draft.hooks.set(name, tomlTable([["groups", tomlArray([group.name])], ...where, ...settings]));
  }
  if (scripts.length === 0 || group.resources.length > 0) return;
  const name = tomlString(draft.freeName("resource", group.name));
  group.resources.push({
    toml: `{ kind = "command", name = ${name}, start = ["/bin/true"], stop = ["/bin/true"] }`,
    hint: "This group has only hooks. A service that must never run on two nodes belongs here.",
  });
}

function scriptsOf({ side, section }: Version, isGeneric: boolean) {
  return Object.entries(EVENTS).flatMap(([state, event]) => {
    const item = effective(
      section.children,
      isGeneric ? "notify" : `notify_${state.toLowerCase()}`,
    );
    const command = item && commandOf(item);
    if (command === undefined) return [];
    if (state === "MASTER") item!.requires(TIME_LIMIT);
    const settings: Settings = [
      ["on", tomlArray([event])],
      ["command", tomlArray(isGeneric ? withArguments(command, section, state) : command)],
      ...optionalText("user", userOf(item!.differs(HOOK), 1) ?? userOf(side.user, 0)),
    ];
    return [{ node: side.node.name, event, settings }];
  });
}

function withArguments(command: readonly string[], section: Item, state: string): string[] {
  const priority = effective(section.children, "priority")?.value ?? "100";
  const words = section.name === "vrrp_instance"
    ? ["INSTANCE", section.value, state, priority]
    : ["GROUP", section.value, state, "0"];
  if (command[0] !== "/bin/sh" || command[1] !== "-c") return [...command, ...words];
  const quoted = words.map(shellQuote);
  return ["/bin/sh", "-c", [command[2], ...quoted].join(" ")];
}
