/**
 * Combines what each node tests into the checks of a group. A check runs on all nodes of its group,
 * but keepalived tests only what the node's own file specifies. A node whose file lacks a test
 * therefore gets a command that always passes.
 */

import { tomlArray } from "../../base/quote.ts";
import type { Draft, GroupDraft } from "../result/draft.ts";
import { optionalText, type Settings, tomlTable } from "../result/toml.ts";
import type { Item } from "../tree/item.ts";
import type { Side } from "./sides.ts";
import { effectOf, type Rank } from "./weights.ts";

/** One test of one node. */
export interface Probe {
  readonly side: Side;
  readonly source: Item;
  /** The name of the check. */
  readonly name: string;
  readonly command: readonly string[];
  /** A key and its TOML value that replace `command`, if every node has this test. */
  readonly builtIn?: readonly [key: "interface" | "url", value: string];
  /** The same test for a node without a file, if this one names the address of its own node. */
  readonly elsewhere?: Pick<Probe, "command" | "builtIn">;
  readonly settings: Settings;
  readonly user?: string | undefined;
  readonly invert?: boolean;
  /** keepalived's weight, which is added on success or subtracted on failure. */
  readonly weight: number | "required" | "ignored";
}

/** Removes the tests that a node has twice, because a group lists a check only once. */
export function distinctProbes(probes: readonly Probe[]): Probe[] {
  const keyOf = ({ side, command, settings, user, invert = false }: Probe) =>
    JSON.stringify([side.node.name, command, settings, user, invert]);
  return [...Map.groupBy(probes, keyOf).values()].map((same) => {
    const strictest = same.find(({ weight }) => weight === "required") ??
      same.find(({ weight }) => weight !== "ignored") ?? same[0]!;
    for (const { source } of same.filter(({ weight }) => weight !== strictest.weight)) {
      source.differs("the group already tracks this, so this weight is ignored");
    }
    return strictest;
  });
}

/** Adds the checks. `sides` are the files of the nodes that can run the group. */
export function addChecks(
  probes: readonly Probe[],
  sides: readonly Side[],
  ranks: readonly Rank[],
  group: GroupDraft,
  draft: Draft,
): void {
  const rows = correspondingProbes(probes, sides);
  const weights = rows.map((row) => row[0]!.weight).filter((it) => typeof it === "number");
  const { moves, notes } = effectOf(ranks, weights);
  for (const row of rows) {
    const { name, weight } = row[0]!;
    const check = draft.check(name, settingsOf(row, sides, group, draft));
    if (typeof weight === "number") {
      group.checks.set(check, moves ? Math.abs(weight) : 0);
      for (const { source } of row) for (const note of notes) source.requires(note);
    } else group.checks.set(check, weight === "required" ? weight : 0);
  }
}

/** The tests that can share a check, with at most one of each node. */
function correspondingProbes(probes: readonly Probe[], sides: readonly Side[]): Probe[][] {
  const kindOf = ({ builtIn, settings, user, invert = false, weight }: Probe) =>
    JSON.stringify([builtIn?.[0], settings, user, invert, weight]);
  const nameOf = (probe: Probe) => `${kindOf(probe)} ${probe.name}`;
  const namesakes = Map.groupBy(probes, nameOf);
  const counts = new Map<string, number>();
  const rows = Map.groupBy(probes, (probe) => {
    // The nodes can have different names for the interfaces of one network.
    const isRenamed = probe.builtIn?.[0] === "interface" &&
      namesakes.get(nameOf(probe))!.length < sides.length;
    const key = isRenamed ? kindOf(probe) : nameOf(probe);
    const own = `${probe.side.node.name} ${key}`;
    counts.set(own, (counts.get(own) ?? 0) + 1);
    return `${counts.get(own)} ${key}`;
  });
  return [...rows.values()];
}

function settingsOf(
  row: readonly Probe[],
  sides: readonly Side[],
  group: GroupDraft,
  draft: Draft,
): Settings {
  const first = row[0]!;
  const { source, settings, user, invert } = first;
  const isOnAll = row.length === sides.length;
  const key = isOnAll ? first.builtIn?.[0] ?? "command" : "command";
  const valueOf = ({ builtIn, command }: Pick<Probe, "command" | "builtIn">) =>
    key === "command" ? tomlArray(command) : builtIn![1];
  const isUniform = !first.elsewhere && row.every((probe) => valueOf(probe) === valueOf(first));
  const nodes = draft.nodes.filter((node) => !node.witness && !group.banned.has(node));
  const values = nodes.map((node): readonly [string, string] => {
    const own = row.find(({ side }) => side.node === node);
    if (own !== undefined) return [node.name, valueOf(own)];
    if (isOnAll) {
      const guess = `the file of ${node.name} was not imported; check the ${key} that it was given`;
      if (!isUniform) source.note(guess);
      return [node.name, valueOf(first.elsewhere ?? first)];
    }
    source.note(
      `${node.name} does not have this test, so the check always passes there`,
      "difference",
    );
    if (user !== undefined && user !== "root") {
      source.note(`create the account ${user} on ${node.name}, or the check fails there`);
    }
    return [node.name, tomlArray([invert ? "/bin/false" : "/bin/true"])];
  });
  const isShared = values.every(([, value]) => value === valueOf(first));
  return [
    [key, isShared ? valueOf(first) : tomlTable(values)],
    ...optionalText("user", user),
    ...settings,
    ...invert ? [["invert", "true"] as const] : [],
  ];
}
