/**
 * Writes a draft as the text of a `bascule.toml`, with its notes as comments.
 *
 * @module
 */

import { formatDuration, formatSize } from "../config/syntax/units.ts";
import { parseIp } from "../config/values/address.ts";
import type { Draft, GroupDraft, NodeDraft, VolumeDraft } from "./draft.ts";
import { tomlArray, tomlKey, tomlTable, tomlText } from "./draft.ts";

const WIDTH = 100;
const LINK_PORT = 6940;

/** The whole file. */
export function writeConfiguration(draft: Draft, files: readonly string[]): string {
  const { nodes, volumes, groups, open, oldUnits } = draft;
  // DRBD goes last: others use it.
  const units = [...oldUnits].sort((a, b) => Number(a === "drbd") - Number(b === "drbd"));
  const lines = [
    ...comment(`Imported from ${files.join(", ")}.`),
    ...comment('Check this file with "bascule check -c FILE".'),
    ...comment(
      'Create the cluster key with "bascule config key". Copy the key and this file to every node.',
    ),
    ...comment(
      "Before you start bascule on any node, stop and disable the old cluster software on " +
        `every node: systemctl disable --now ${units.join(" ")}`,
    ),
    "#",
    ...(open.length === 0
      ? comment("Nothing is missing. The comments below explain which settings were not imported.")
      : [...comment("STILL TO DO"), ...[...new Set(open)].flatMap((text) => comment(text, "- "))]),
    ...clusterLines(draft),
    ...[...nodes.values()].flatMap(nodeLines),
    ...(nodes.size >= 3 ? [] : witnessLines([...nodes.values()][0]?.links.length ?? 1)),
    ...volumes.flatMap(volumeLines),
    ...groups.flatMap((group) => groupLines(group, draft)),
  ];
  return lines.join("\n") + "\n";
}

/** A comment, wrapped; `first` goes before its first line, and spaces before the others. */
function comment(text: string, first = "", indent = ""): string[] {
  const lines: string[] = [];
  let line = `${indent}# ${first}`;
  let isEmpty = true;
  // A control character would end the comment.
  // deno-lint-ignore no-control-regex
  for (const word of text.replace(/[\x00-\x1f\x7f]+/g, " ").split(" ")) {
    if (!isEmpty && line.length + 1 + word.length > WIDTH) {
      lines.push(line);
      line = `${indent}# ${" ".repeat(first.length)}`;
      isEmpty = true;
    }
    line += isEmpty ? word : ` ${word}`;
    isEmpty = false;
  }
  return [...lines, line];
}

function notes(texts: readonly string[], indent = ""): string[] {
  return texts.flatMap((text) => comment(text, "", indent));
}

function clusterLines({ cluster }: Draft): string[] {
  const { name, keepalive = 200, deadtime = 1000, warntime, initdead, ping, watchdog } = cluster;
  const duration = (key: string, value: number | undefined) =>
    value === undefined ? [] : [`${key} = ${tomlText(formatDuration(value))}`];
  return [
    "",
    "[cluster]",
    ...(name === undefined
      ? comment("Clusters on the same network must have different names.")
      : []),
    `name = ${tomlText(name ?? "cluster")}`,
    `key_file = "/etc/bascule/key"`,
    ...(deadtime > 5000
      ? comment(
        "Shorter timeouts are safe and make failover faster. Typical values are 200ms and 1s.",
      )
      : []),
    ...duration("keepalive", keepalive),
    ...duration("deadtime", deadtime),
    ...duration("warntime", warntime),
    ...duration("initdead", initdead),
    ...(ping.length === 0 ? [] : [`ping = ${tomlArray(ping)}`]),
    ...(watchdog === undefined ? [] : [`watchdog = ${tomlText(watchdog)}`]),
    `quorum = "majority"`,
    ...notes(cluster.notes),
  ];
}

function linksOf({ links, lines }: NodeDraft): string {
  return tomlArray([
    ...links.map((address) =>
      parseIp(address)?.family === 6
        ? `udp://[${address}]:${LINK_PORT}`
        : `udp://${address}:${LINK_PORT}`
    ),
    ...lines.map((device) => `serial:${device}`),
  ]);
}

function nodeLines(node: NodeDraft): string[] {
  const { name, witness, notes: its } = node;
  return [
    "",
    `[nodes.${tomlKey(name)}]`,
    ...notes(its),
    ...(witness ? ["witness = true"] : []),
    `links = ${linksOf(node)}`,
  ];
}

function witnessLines(links: number): string[] {
  const examples = Array.from({ length: Math.max(1, links) }, () => "udp://ADDRESS:6940");
  return [
    "",
    ...comment(
      "The witness is a third machine that votes but stores no data. Use its host name " +
        "as the node name.",
    ),
    "# [nodes.witness]",
    "# witness = true",
    `# links = ${tomlArray(examples)}`,
  ];
}

function volumeLines(volume: VolumeDraft): string[] {
  const { name, resource, oldDevice, device, size, replicas, settings, notes: its } = volume;
  const first = replicas[0]?.node ?? "one node";
  const second = replicas[1]?.node;
  return [
    "",
    ...comment(
      `This volume replaces ${oldDevice} of DRBD resource ${resource}. To keep its data, first ` +
        `unmount it and run "drbdadm down ${resource}" on all nodes, and do not start DRBD on ` +
        `it again. Then, on the node with the newest data (check whether that is ${first}), ` +
        `run "bascule volume create ${name} --keep-data".` +
        (second === undefined ? "" : ` On the other node, run "bascule volume create ${name} ` +
          '--force". The data on that node will be OVERWRITTEN by the first resync.') +
        " The metadata is stored in a separate file, because the data fills the whole disk.",
    ),
    ...notes(its),
    `[volumes.${tomlKey(name)}]`,
    size === undefined ? `# size = "…B"` : `size = ${tomlText(formatSize(size))}`,
    `device = ${tomlText(device)}`,
    ...[...settings].map(([key, value]) => `${key} = ${value}`),
    `[volumes.${tomlKey(name)}.replicas]`,
    ...replicas.map(({ node, disk, addresses }) =>
      `${tomlKey(node)} = ` + tomlTable([
        ["disk", tomlText(disk)],
        ["meta_disk", tomlText(`/var/lib/bascule/${name}.meta`)],
        ["address", addresses.length === 1 ? tomlText(addresses[0]!) : tomlArray(addresses)],
      ])
    ),
  ];
}

function groupLines(group: GroupDraft, { cluster }: Draft): string[] {
  const { name, prefer, failback = cluster.failback, failureTimeout, resources } = group;
  return [
    "",
    ...notes(group.notes),
    `[groups.${tomlKey(name)}]`,
    ...(prefer.length === 0 ? [] : [`prefer = ${tomlArray(prefer)}`]),
    ...(failback === undefined ? [] : [`failback = ${failback}`]),
    ...(failureTimeout === undefined ? [] : [`failure_timeout = ${failureTimeout}`]),
    "resources = [",
    ...resources.flatMap(({ toml, notes: its }) => [...notes(its, "  "), `  ${toml},`]),
    "]",
  ];
}
