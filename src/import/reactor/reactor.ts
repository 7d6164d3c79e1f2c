/**
 * Imports the promoter plugin of drbd-reactor. Each DRBD resource that a promoter manages becomes a
 * group with the volumes of that resource and the entries of its `start` list. The meanings follow
 * drbd-reactor's `doc/promoter.md` and `src/plugin/promoter.rs`.
 *
 * @module
 */

import { tomlString } from "../../base/quote.ts";
import type { Draft } from "../result/draft.ts";
import { addVolumes, type Target } from "../result/services.ts";
import { contentsOf, type Item, type SourceFile } from "../tree/item.ts";
import { explain } from "../tree/reasons.ts";
import { refuseValue } from "../tree/values.ts";
import { entriesOf, readReactor } from "./files.ts";
import { FILE_REASONS, PROMOTER_REASONS, RESOURCE_REASONS } from "./reasons.ts";
import { addShellCommands } from "./shell_runner.ts";
import { addUnits, escapedName } from "./systemd_runner.ts";

/** Translates the files of one node or of all nodes, and returns the trees. */
export function importReactor(files: readonly SourceFile[], draft: Draft): readonly Item[] {
  const roots = files.flatMap(readReactor);
  const promoters = roots.flatMap((root) => root.all("promoter")).filter((promoter) => {
    if (!promoter.place.file.endsWith(".toml.disabled")) return promoter.take();
    promoter.lose(
      "the snippet is disabled; to import it, give it a name that ends in .toml",
      "step",
    );
    return false;
  });
  const sections = promoters.flatMap((promoter) => contentsOf(promoter, "resources"));
  for (
    const [first, ...copies] of Map.groupBy(
      sections.filter((it) => it.isSection),
      ({ name }) => name,
    ).values()
  ) {
    for (const copy of copies) {
      if (contentOf(copy) === contentOf(first!)) copy.dismissAll("it repeats an imported section");
      else {copy.lose(
          `the settings differ from those in ${first!.place.file}, which apply to all nodes`,
        );}
    }
    addGroup(first!, draft);
  }
  for (const root of roots) {
    explain([...contentsOf(root, "log"), ...root.children], FILE_REASONS);
  }
  for (const promoter of promoters) {
    explain([...contentsOf(promoter, "metadata"), ...promoter.children], PROMOTER_REASONS);
  }
  return roots;
}

function contentOf({ text, children }: Item): string {
  return `${JSON.stringify(text)}[${children.map(contentOf)}]`;
}

function addGroup(source: Item, draft: Draft): void {
  source.take().subject = source.name;
  const target = { draft, group: draft.group(source.name), source };
  // Import the group even without its DRBD resource, so that its settings are still reported.
  if (draft.resources.has(source.name)) addVolumes(target, source.name);
  else {
    draft.notes.failover.add(
      `DRBD resource ${source.name} is not defined, so its group has no replicated data; import ` +
        "the DRBD configuration as well. LINSTOR keeps it in /var/lib/linstor.d",
    );
  }
  if (choiceOf(source, "runner", "systemd", "shell") === "shell") addShellCommands(target);
  else {
    addUnits(target);
    draft.notes.failover.add(
      "at the cutover, stop drbd-reactor on every node. That can leave its services running, so " +
        `then run "systemctl stop 'drbd-services@${
          escapedName(source.name)
        }.target'" on the Primary`,
    ).add(
      "before you start bascule, remove drbd-reactor's drop-ins, which make each unit promote " +
        'DRBD: run "rm /run/systemd/system/*.d/reactor*.conf" and "systemctl daemon-reload" on ' +
        "every node, or reboot",
    );
  }
  readPreference(target);
  readPolicies(target);
  explain(source.children, RESOURCE_REASONS);
}

/** Translates a setting with a fixed set of values. The first value is the default. */
function choiceOf(section: Item, key: string, ...values: readonly string[]): string {
  const [item] = section.all(key);
  if (item === undefined) return values[0]!;
  return values.includes(item.takeValue())
    ? item.value
    : refuseValue(item, values.map(tomlString).join(" or "));
}

function readPreference({ draft, group, source }: Target): void {
  const nodes = entriesOf(source, "preferred-nodes").flatMap((entry) => {
    const { name } = entry.take();
    const node = group.volumes.size > 0 ? draft.findNode(name) : draft.node(name, entry);
    if (node === undefined) entry.lose("the DRBD configuration has no such node");
    return node ?? [];
  });
  group.prefer = [...new Set(nodes)];
  const policy = choiceOf(source, "preferred-nodes-policy", "always", "start-only");
  group.failback = policy === "always" && nodes.length > 0 ? "now" : "never";
}

function readPolicies({ draft, group, source }: Target): void {
  if (choiceOf(source, "on-disk-detach", "ignore", "fail-over") === "fail-over") {
    for (const { settings } of group.volumes) settings.set("on_io_error", tomlString("hand-over"));
  }
  if (choiceOf(source, "on-quorum-loss", "shutdown", "freeze") === "shutdown") {
    source.differs(
      "a node that loses quorum freezes the services and removes the virtual IP addresses, " +
        "whereas drbd-reactor stopped the services",
    );
  }
  if (choiceOf(source, "stop-services-on-exit", "false", "true") === "false") {
    source.differs(
      "stopping the agent moves the group, whereas stopping drbd-reactor left the services " +
        'running; "bascule restart" keeps them running',
    );
  }
  const others = draft.nodes.filter((node) => !group.canRunOn(node)).map(({ name }) => name);
  if (others.length > 0) {
    source.requires(
      `the group cannot run on ${others.join(", ")}, because it needs a local replica, whereas ` +
        "drbd-reactor could also promote a diskless node. All nodes of the cluster count for the quorum",
    );
  }
}
