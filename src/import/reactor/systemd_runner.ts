/** Translates the `start` list of drbd-reactor's default runner: systemd units and resource agents. */

import { tomlString } from "../../base/quote.ts";
import { addOcfAgent } from "../pacemaker/primitive.ts";
import { PARAMETERS } from "../pacemaker/reasons.ts";
import type { Target } from "../result/services.ts";
import type { Settings } from "../result/toml.ts";
import { Item, OVERRIDDEN } from "../tree/item.ts";
import { explain } from "../tree/reasons.ts";
import { entriesOf } from "./files.ts";

/** The interval of drbd-reactor's wrapper, and systemd's default timeouts for its unit. */
const AGENT_TIMES: Settings = [
  ["start_timeout", tomlString("90s")],
  ["stop_timeout", tomlString("90s")],
  ["monitor_interval", tomlString("30s")],
];

/** Adds the entries in their order. */
export function addUnits(target: Target): void {
  const { source: section } = target;
  const entries = entriesOf(section, "start");
  for (const [index, entry] of entries.entries()) {
    if (entry.name.startsWith("ocf:")) entries[index] = addAgent(target, entry);
    else addUnit({ ...target, source: entry.take() });
  }
  section.all("stop")[0]?.dismissAll("drbd-reactor ignores this list unless the runner is shell");
  if (entries.length === 0) return;
  section.differs(
    "every resource has a health check with a timeout. A failed resource is restarted up to 3 " +
      "times in 5 minutes, regardless of Restart= in its unit, and then the group fails over. " +
      "drbd-reactor left failures to systemd; see restarts",
  );
}

function addUnit({ draft, group, source }: Target): void {
  const unit = source.name;
  if (
    /^drbd(-(promote|reconfigure-suspend-or-error|wait-promotable|lvchange|services|demote-or-escalate))?[@.]/
      .test(unit)
  ) {
    return source.lose("the unit operates DRBD, so it is left out");
  }
  group.resources.push({ toml: tomlString(`systemd:${unit}`), service: unit });
  const devices = [...group.volumes].map((it) => `${it.device} instead of ${it.oldDevice}`)
    .join(", ") || "/dev/nbd… instead of /dev/drbd…";
  draft.notes.failover.add(
    unit.endsWith(".mount")
      ? `if ${unit} mounts a DRBD device, delete that unit on every node at the cutover, and ` +
        `replace it with ${
          tomlString(`mount:${pathOf(unit)}`)
        } directly after its volume, with the ` +
        `same mount options. If you keep the unit, its What= must specify ${devices}`
      : `check the units of group ${group.name}: they must not operate DRBD or depend on its ` +
        `units, and they must use ${devices}`,
  );
}

/** The mount point that the name of a mount unit encodes. See systemd.unit(5). */
function pathOf(unit: string): string {
  return "/" + unit.replace(/\.mount$/, "").replaceAll("-", "/").replace(
    /(\\x[\da-f]{2})+/g,
    (codes) =>
      new TextDecoder().decode(
        Uint8Array.from(codes.split("\\x").slice(1), (hex) => parseInt(hex, 16)),
      ),
  );
}

/** A name as part of the name of a unit. */
export function escapedName(name: string): string {
  const hex = (byte: number) => `\\x${byte.toString(16).padStart(2, "0")}`;
  return name.replace(
    /^\.|[^\w:./]/gu,
    (each) => [...new TextEncoder().encode(each)].map(hex).join(""),
  ).replaceAll("/", "-");
}

/**
 * Translates `ocf:PROVIDER:AGENT ID NAME=VALUE…`. Returns the item that replaces the entry in the
 * tree, so that each parameter has an outcome of its own and no report quotes a password.
 */
function addAgent(target: Target, entry: Item): Item {
  const [agent = "", instance, ...pairs] = wordsOf(entry);
  const [, provider, type] = /^ocf:([^:]+):([^:]+)$/.exec(agent) ?? [];
  if (!provider || !type || !instance || instance.includes("=")) {
    entry.refuse("a resource agent must have the form ocf:PROVIDER:AGENT ID NAME=VALUE");
  }
  const source = new Item(agent, [instance], entry.place).take(1);
  [source.parent, source.subject] = [entry.parent, instance];
  const parameters = new Map<string, Item>();
  for (const pair of pairs) {
    const [name = "", ...value] = pair.split("=");
    parameters.get(name)?.dismiss(OVERRIDDEN);
    parameters.set(name, source.add(new Item(name, [value.join("=")], entry.place, "pair")));
  }
  const id = `${instance}_${target.source.name}`;
  const primitive = {
    id,
    agent: { kind: "ocf", provider, type },
    parameters,
    element: source,
    top: source,
    sources: [],
    meta: new Map(),
  };
  const name = addOcfAgent({ ...target, source }, primitive, { settings: AGENT_TIMES });
  if (name !== undefined && name !== escapedName(id)) {
    source.requires(
      "the agent gets a different OCF_RESOURCE_INSTANCE than under drbd-reactor. Set any parameter " +
        "whose default depends on that name, such as scsi_id and scsi_sn of an iSCSI logical unit",
    );
  }
  explain(source.children, PARAMETERS);
  return source;
}

const QUOTED = /'([^']*)'|"((?:[^"\\]|\\[^])*)"|\\([^])/g;
const TOKEN = new RegExp(`#.*|\\\\\\n|(?:${QUOTED.source}|[^\\s'"\\\\])+|['"]`, "g");

/** Splits an entry as a shell does, but without any expansion. */
function wordsOf(entry: Item): string[] {
  const unescaped = (character: string) => character === "\n" ? "" : character;
  return entry.name.match(TOKEN)!.filter((word) => !/^(#|\\\n)/.test(word)).map((word) => {
    if (word === "'" || word === '"') entry.refuse("this quotation mark is never closed");
    return word.replace(
      QUOTED,
      (_, single?: string, double?: string, escaped = "") =>
        single ?? double?.replace(/\\([$`"\\\n])/g, (_, each) => unescaped(each)) ??
          unescaped(escaped),
    );
  });
}
