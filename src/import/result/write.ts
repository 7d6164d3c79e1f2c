/** Writes a draft as the text of a `bascule.toml`, with the report as comments. */

import { tomlArray, tomlKey, tomlString } from "../../base/quote.ts";
import { formatSize } from "../../config/syntax/units.ts";
import { USUAL_DEADTIME_MS } from "../../config/types.ts";
import { healthHint } from "./health.ts";
import { fenceLines } from "./fence_lines.ts";
import type { Draft, GroupDraft, NodeDraft, VolumeDraft } from "./draft.ts";
import { type Report, wrap } from "./report.ts";
import { lockLines } from "./shared_volumes.ts";
import { tomlDuration, tomlTable } from "./toml.ts";

const LINK_PORT = 6940;

/**
 * Returns the complete text of the new configuration file.
 *
 * @param report the verdict and the lists, which become its first lines
 */
export function writeConfiguration(
  draft: Draft,
  report: Report,
  files: readonly string[],
): string {
  const { nodes, volumes, groups, cluster } = draft;
  const lines = [
    ...commented(report.lines),
    "#",
    ...comment(`Imported from ${files.join(", ")}.`),
    ...report.isReplaceable ? instructionLines(draft) : [],
    ...clusterLines(draft),
    ...nodes.flatMap((node) => nodeLines(node, cluster.fence)),
    ...nodes.length >= 3 || cluster.quorum !== "majority" ? [] : witnessLines(nodes[0]),
    ...volumes.flatMap(volumeLines),
    ...lockLines(draft),
    ...checkLines(draft),
    ...providerLines(draft),
    ...groups.filter(isWritten).flatMap((group) => groupLines(group, draft)),
    ...draft.hooks.size === 0 ? [] : ["", "[hooks]"],
    ...[...draft.hooks].map(([name, table]) => `${tomlKey(name)} = ${table}`),
    ...report.unneeded.length === 0 ? [] : ["", ...commented(report.unneeded)],
  ];
  return lines.join("\n") + "\n";
}

function instructionLines({ oldUnits }: Draft): string[] {
  // DRBD is stopped last, because the others use it.
  const units = [...oldUnits].sort((a, b) => Number(a === "drbd") - Number(b === "drbd"));
  return [
    ...comment('Check this file with "bascule check -c FILE".'),
    ...comment(
      'Create the cluster key with "bascule config key". Set up the nodes with "bascule apply".',
    ),
    ...units.length === 0 ? [] : comment(
      "Before you start bascule on any node, stop and disable the old cluster software on " +
        `every node: systemctl disable --now ${units.join(" ")}`,
    ),
  ];
}

function commented(lines: readonly string[]): string[] {
  return lines.map((line) => `# ${line}`.trimEnd());
}

function comment(text: string, indent = ""): string[] {
  return wrap(text, indent).map((line) => `${indent}# ${line.slice(indent.length)}`);
}

function clusterLines({ cluster }: Draft): string[] {
  const { name, keepalive = 200, warntime, initdead, ping, watchdog } = cluster;
  const { deadtime = USUAL_DEADTIME_MS } = cluster;
  const usual = `The usual values are 200ms and ${USUAL_DEADTIME_MS / 1000}s.`;
  const duration = (key: string, value: number | undefined) =>
    value === undefined ? [] : [`${key} = ${tomlDuration(value)}`];
  return [
    "",
    "[cluster]",
    ...name === undefined ? comment("Clusters on the same network must have different names.") : [],
    `name = ${tomlString(name ?? "cluster")}`,
    `key_file = "/etc/bascule/key"`,
    ...deadtime > 5000 ? comment(`Shorter timeouts make a failover faster. ${usual}`) : [],
    ...deadtime < 2000
      ? comment(`With a deadtime below 2s, services do not survive a crash of the agent. ${usual}`)
      : [],
    ...duration("keepalive", keepalive),
    ...duration("deadtime", deadtime),
    ...duration("warntime", warntime),
    ...duration("initdead", initdead),
    ...ping.size === 0 ? [] : [`ping = ${tomlArray([...ping])}`],
    ...duration("ping_settle", cluster.pingSettle),
    ...watchdog === undefined ? [] : [`watchdog = ${tomlString(watchdog)}`],
    `quorum = ${tomlString(cluster.quorum)}`,
  ];
}

function nodeLines({ name, witness, links, lines, fence }: NodeDraft, program?: string): string[] {
  const all = [
    ...links.map((host) => `udp://${host.includes(":") ? `[${host}]` : host}:${LINK_PORT}`),
    // Without addresses, omit the serial links too, so that the empty list is reported as an error.
    ...links.length === 0 ? [] : lines.map((device) => `serial:${device}`),
  ];
  return [
    "",
    `[nodes.${tomlKey(name)}]`,
    ...witness ? ["witness = true"] : [],
    ...links.length > 0 ? [] : lines.flatMap((device) => comment(`Add "serial:${device}" last.`)),
    `links = ${tomlArray(all)}`,
    ...program === undefined ? [] : [`fence = { command = ${tomlArray([program, name])} }`],
    ...fenceLines(name, fence),
  ];
}

function witnessLines(model: NodeDraft | undefined): string[] {
  const examples = Array.from({ length: model?.links.length || 1 }, () => "udp://ADDRESS:6940");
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
  const { name, resource, oldDevice, device, size, replicas, settings } = volume;
  return [
    "",
    ...comment(
      `This volume replaces ${oldDevice} of DRBD resource ${resource}. To keep its data, first ` +
        `unmount it and run "drbdadm down ${resource}" on all nodes, and do not start DRBD on ` +
        "it again. Then, on the node with the newest data, " +
        `run "bascule volume create ${name} --keep-data".` +
        (replicas.length < 2 ? "" : ` On the other node, run "bascule volume create ${name} ` +
          '--force". The data on that node will be OVERWRITTEN by the first resync.') +
        " The metadata is stored in a separate file, because the data fills the whole disk.",
    ),
    `[volumes.${tomlKey(name)}]`,
    size === undefined ? `# size = "…B"` : `size = ${tomlString(formatSize(size))}`,
    `device = ${tomlString(device)}`,
    ...volume.shared ? ["shared = true"] : [],
    ...[...settings].map(([key, value]) => `${key} = ${value}`),
    `[volumes.${tomlKey(name)}.replicas]`,
    ...replicas.map(({ node, disk, addresses }) =>
      `${tomlKey(node.name)} = ` + tomlTable([
        ["disk", tomlString(disk)],
        ["meta_disk", tomlString(`/var/lib/bascule/${name}.meta`)],
        ["address", addresses.length === 1 ? tomlString(addresses[0]!) : tomlArray(addresses)],
      ])
    ),
  ];
}

function isWritten({ resources }: GroupDraft): boolean {
  return resources.length > 0;
}

function checkLines({ checks, groups }: Draft): string[] {
  const used = new Set(groups.filter(isWritten).flatMap((group) => [...group.checks.keys()]));
  const lines = [...checks].filter(([, name]) => used.has(name)).map(([table, name]) =>
    `${tomlKey(name)} = ${table}`
  );
  return lines.length === 0 ? [] : ["", "[checks]", ...lines];
}

/** The old agents asked a metadata service for the IDs, so the old files do not have them. */
function providerLines({ providers, nodes }: Draft): string[] {
  const ids = (example: string) =>
    tomlTable(nodes.filter(({ witness }) => !witness).map(({ name }) => [name, example]));
  return [...providers].flatMap(([kind, { region }]) => [
    "",
    `[providers.${kind}]`,
    `kind = ${tomlString(kind)}`,
    ...kind === "hetzner"
      ? ['token_file = "/etc/bascule/hetzner-token"', `# servers = ${ids("…")}`]
      : [
        'credentials_file = "/etc/bascule/aws"',
        region === undefined ? '# region = "…"' : `region = ${tomlString(region)}`,
        `# interfaces = ${ids('"eni-…"')}`,
      ],
  ]);
}

function groupLines(group: GroupDraft, { cluster, nodes }: Draft): string[] {
  const { name, prefer, failback = cluster.failback, settings, resources } = group;
  // With only shared volumes, a group could run on any data node. `nodes` must then restrict it to
  // those with replicas, as DRBD did.
  const isFree = [...group.volumes].every(({ shared }) => shared);
  const able = nodes.filter((node) => isFree ? !node.witness : group.canRunOn(node));
  const allowed = able.filter((node) => group.canRunOn(node) && !group.banned.has(node));
  const checks = [...group.checks].map(([check, weight]) =>
    weight === "required"
      ? tomlString(check)
      : tomlTable([["name", tomlString(check)], ["weight", String(weight)]])
  );
  const list = (key: string, items: readonly { readonly name: string }[]) =>
    items.length === 0 ? [] : [`${key} = ${tomlArray(items.map((each) => each.name))}`];
  return [
    "",
    `[groups.${tomlKey(name)}]`,
    ...group.everywhere ? ["everywhere = true"] : [],
    ...allowed.length < able.length ? list("nodes", allowed) : [],
    ...list("prefer", prefer),
    ...failback === undefined || group.everywhere ? [] : [`failback = ${tomlString(failback)}`],
    ...checks.length === 0 ? [] : [`checks = [${checks.join(", ")}]`],
    ...list("after", [...group.after].filter(isWritten)),
    ...list("never_with", [...group.neverWith].filter(isWritten)),
    ...[...settings].map(([key, value]) => `${key} = ${value}`),
    "resources = [",
    ...resources.flatMap((resource) => [
      ...[resource.hint, healthHint(resource)].flatMap((hint) => hint ? comment(hint, "  ") : []),
      `  ${resource.toml},`,
    ]),
    "]",
  ];
}
