/**
 * The answers given to `init`, and the configuration that they produce. They are validated in the
 * same way as by `check`.
 */
import type { Discovery } from "../../admin/discovery/discovery.ts";
import { dirname, join } from "node:path";
import { formatEndpoint } from "../../base/ip.ts";
import { tomlArray, tomlKey, tomlString } from "../../base/quote.ts";
import { withoutLineReference } from "../../config/syntax/problem.ts";
import { parseIp } from "../../config/values/address.ts";
import { parseConfig } from "../../config/parse.ts";
import { type PathsConfig, USUAL_DEADTIME_MS } from "../../config/types.ts";
import { from, groupTables, type TextWithOption } from "../add/group_tables.ts";
import { dedicatedFirst, hostsOf } from "../add/networks.ts";
import { FENCE_AGENT_FORM, fenceAgentOf } from "./fence_option.ts";
import { channelTables, dashboardTable, destinationError } from "./monitoring.ts";
import { DEFAULT_PORT, isQualifiedName } from "../../config/sections/udp_link.ts";

/** The user's answers, exactly as they were typed on the terminal or given as options. */
export interface Answers {
  /** The absolute path of the new configuration file. The key file goes in the same directory. */
  readonly file: string;
  readonly paths: Partial<PathsConfig>;
  readonly cluster?: string | undefined;
  /** Each entry has the form `NAME=ADDRESS,ADDRESS`, as does `witnessNode`. */
  readonly servers: readonly string[];
  readonly witnessNode?: string | undefined;
  readonly fence?: string | undefined;
  /**
   * Each entry has the form `NODE=AGENT,PARAMETER=VALUE,PARAMETER=@FILE`. They are tried in order.
   */
  readonly fenceAgents?: readonly string[];
  readonly survivor?: boolean;
  readonly port?: number | undefined;
  /** Either one path that both servers use, or one path per server. */
  readonly disks: readonly string[];
  readonly size?: string | undefined;
  readonly metaDisk?: string | undefined;
  readonly mount?: string | undefined;
  readonly services: readonly string[];
  readonly addresses: readonly string[];
  readonly ping?: readonly string[];
  /** A URL, or `none`. */
  readonly endpoint?: string | undefined;
  /** The URL of the health check of each service that has one. */
  readonly health?: ReadonlyMap<string, string>;
  /** This machine, if the services have been examined on it. */
  readonly origin?: string;
  readonly found?: Discovery;
  readonly copied?: readonly string[];
  /** The networks that may read the dashboard. */
  readonly dashboard?: readonly string[];
  /** Each entry is a mail address, `KIND=URL` or `KIND=@FILE`. */
  readonly notify?: readonly string[];
}

/** The default name of the cluster and of its group. */
export const DEFAULT_NAME = "main";

/** Returns the text of the configuration file. It is valid only if the answers have no errors. */
export function configurationOf(answers: Answers): string {
  return linesOf(answers).map(([text]) => `${text}\n`).join("");
}

/** Returns the errors in the answers given so far. */
export function answerErrors(answers: Answers): TextWithOption[] {
  const unread = [
    ...machineErrors(answers),
    ...fenceErrors(answers),
    ...from("--notify", ...(answers.notify ?? []).flatMap((text) => destinationError(text) ?? [])),
  ];
  if (unread.length > 0) return unread;
  const lines = linesOf(answers);
  const { problems } = parseConfig(configurationOf(answers), answers.file);
  // Errors about the number of nodes are skipped, because `combinationErrors` reports them at the end.
  const errors = problems.filter(({ severity, key }) => severity === "error" && key !== "nodes");
  // Remove line numbers, because the file has not been written yet.
  return [
    ...new Map(
      errors.map((
        { message, line },
      ) => [withoutLineReference(message), lines[line - 1]?.[1] ?? ""]),
    ),
  ];
}

/**
 * Returns the errors that show only in the complete set of answers: missing or conflicting options.
 */
export function combinationErrors(answers: Answers): string[] {
  const { servers, witnessNode, fence, survivor, disks, size, mount } = answers;
  const isPair = servers.length === 2 && witnessNode === undefined;
  const hasAgents = (answers.fenceAgents ?? []).length > 0;
  const rules = Number(fence !== undefined) + Number(hasAgents) + Number(survivor === true);
  return [
    (servers.length < 2 || servers.length > 3) &&
    "--server: specify two or three servers, for example --server node1=192.0.2.1,198.51.100.1",
    isPair && rules !== 1 &&
    "a two-node cluster cannot distinguish a failed node from a network partition. Specify one of " +
      "--witness-node NAME=ADDRESS (the safest), --fence-agent, --fence PROGRAM or --survivor",
    !isPair && rules > 0 &&
    "--fence-agent, --fence and --survivor apply only to a two-node cluster without a witness",
    disks.length > 2 &&
    "--disk: a volume has two replicas. Specify one path for both servers, or one for each",
    disks.length > 0 && size === undefined &&
    "--size: the size can be detected only from a local device that is empty or has a file system. Specify it, for example --size 20GiB",
    disks.length === 0 && (size ?? mount) !== undefined &&
    "--size and --mount describe a volume, so they require --disk",
    disks.length === 0 && answers.metaDisk !== undefined && "--meta-disk requires --disk",
    (answers.ping ?? []).length > 0 && groupLines(answers).length === 0 &&
    "--ping applies to a group, so it requires --address, --service or --disk",
    (answers.endpoint ?? "none") !== "none" && groupLines(answers).length === 0 &&
    "--endpoint applies to a group, so it requires --address, --service or --disk",
  ].filter((gap) => gap !== false);
}

/** Splits `NAME=ADDRESS,ADDRESS` into the name and the addresses. */
export function machineOf(text: string): { name: string; hosts: string[] } {
  const [name = "", ...hosts] = text.trim().split(/[=,\s]+/);
  return { name, hosts: hosts.filter((host) => host !== "") };
}

/** Returns the lines of a `[nodes.NAME]` table. */
export function nodeTable(name: string, hosts: readonly string[], port: number): string[] {
  const links = hosts.map((host) => `udp://${formatEndpoint({ host, port })}`);
  return [`[nodes.${tomlKey(name)}]`, `links = ${tomlArray(links)}`];
}

function machinesOf({ servers, witnessNode }: Answers) {
  return [
    ...servers.map((text) => ({ ...machineOf(text), option: "--server" })),
    ...(witnessNode === undefined ? [] : [{ ...machineOf(witnessNode), option: "--witness-node" }]),
  ];
}

function hasNamedWitness({ witnessNode = "" }: Answers): boolean {
  const { hosts } = machineOf(witnessNode);
  return hosts.length === 1 && isQualifiedName(hosts[0]!);
}

function machineErrors(answers: Answers): TextWithOption[] {
  return machinesOf(answers).flatMap(({ name, hosts, option }, index, all): TextWithOption[] => {
    if (hosts.length === 0 || parseIp(name) !== undefined) {
      return [[
        "a node needs a name and at least one address. Use the form NAME=ADDRESS,ADDRESS",
        option,
      ]];
    }
    if (all.findIndex((other) => other.name === name) < index) {
      return [[`${tomlString(name)} is used twice. Give each node a different name`, option]];
    }
    if (option === "--witness-node" && hasNamedWitness(answers)) return [];
    return hosts.filter((host) => parseIp(host) === undefined).map((
      host,
    ) => [
      `${
        tomlString(host)
      } is not an IP address. Use the form 192.0.2.1, without a prefix length or port`,
      option,
    ]);
  });
}

function fenceErrors({ servers, fenceAgents = [] }: Answers): TextWithOption[] {
  const names = servers.map((text) => machineOf(text).name);
  const agents = fenceAgents.map(fenceAgentOf);
  const isMalformed = agents.some((each) => each === undefined || !names.includes(each.node));
  const lacking = names.find((name) => !agents.some((each) => each?.node === name));
  const mistake = isMalformed
    ? FENCE_AGENT_FORM
    : agents.length > 0 && lacking !== undefined && `${lacking} needs a fence agent too`;
  return mistake === false ? [] : [[mistake, "--fence-agent"]];
}

/** A node's fence agents, as an array of tables. */
function fenceLines(name: string, fenceAgents: readonly string[]): string[] {
  const lines = (table: string, values: ReadonlyMap<string, string>) =>
    [...values].map(([key, value]) => `${table}.${tomlKey(key)} = ${tomlString(value)}`);
  return fenceAgents.map(fenceAgentOf).flatMap((each) =>
    each?.node !== name ? [] : [
      `[[nodes.${tomlKey(name)}.fence]]`,
      `agent = ${tomlString(each.agent)}`,
      ...lines("parameters", each.parameters),
      ...lines("parameter_files", each.files),
    ]
  );
}

function linesOf(answers: Answers): TextWithOption[] {
  const { cluster = DEFAULT_NAME, port = DEFAULT_PORT, fence, fenceAgents = [], survivor } =
    answers;
  const fences = fence !== undefined || fenceAgents.length > 0;
  const paths = Object.entries(answers.paths)
    .map(([key, path]): TextWithOption => [`${key} = ${tomlString(path)}`, `--${key}-dir`]);
  const nodes = machinesOf(answers).flatMap(({ name, hosts, option }) => [
    ...from(option, "", ...nodeTable(name, hosts, port)),
    ...(option === "--server" ? [] : from(option, "witness = true")),
    ...(fence === undefined
      ? []
      : from("--fence", `fence = { command = ${tomlArray([fence, name])} }`)),
    ...(fence === undefined ? from("--fence-agent", ...fenceLines(name, fenceAgents)) : []),
  ]);
  return [
    ["# This file must be the same on every node."],
    ['# After a change, run "bascule apply".'],
    ...from("--cluster", "", "[cluster]", `name = ${tomlString(cluster)}`),
    [`key_file = ${tomlString(join(dirname(answers.file), "key"))}`, "--config"],
    ['keepalive = "200ms"'],
    ["# A node that sends no heartbeat for this long is considered down, and its groups fail over."],
    ["# With less than 2s, services do not survive a crash of the agent."],
    [`deadtime = "${USUAL_DEADTIME_MS / 1000}s"`],
    [`quorum = "${fences ? "fencing" : survivor ? "survivor" : "majority"}"`],
    ...(paths.length === 0 ? [] : [...from("", "", "[paths]"), ...paths]),
    ...from("--dashboard", ...dashboardTable(answers.dashboard ?? [], port)),
    ...from("--notify", ...channelTables(answers.notify ?? [])),
    ...nodes,
    ...groupLines(answers),
  ];
}

/** The default size is a placeholder, because the disk is validated before the size is asked for. */
function groupLines(answers: Answers): TextWithOption[] {
  const { cluster = DEFAULT_NAME, servers, disks, metaDisk, size = "1GiB", services } = answers;
  const { port = DEFAULT_PORT, ping = [], endpoint, mount, addresses, origin, found } = answers;
  const pair = servers.slice(0, 2).map(machineOf);
  const [own = [], others = []] = pair.map(({ hosts }) => hosts);
  const links = own.slice(0, others.length).map((host, index) => [host, others[index]!] as const);
  const networks = dedicatedFirst(links, addresses);
  const replicas = pair.map(({ name: node }, index) => ({
    node,
    disk: disks[index] ?? disks[0]!,
    metaDisk,
    addresses: hostsOf(networks, index).map((host) => formatEndpoint({ host, port: port + 1 })),
  }));
  // Clients use the service that starts last.
  const health = new Map([[services.at(-1) ?? "", endpoint ?? ""], ...answers.health ?? []]);
  const names = (disks.length === 0 ? servers.map(machineOf) : pair).map(({ name }) => name);
  return groupTables({
    ...{ mount, services, addresses, ping, health, origin, found },
    copied: answers.copied,
    name: cluster,
    prefer: origin === undefined ? names : [...new Set([origin, ...names])],
    volume: disks.length === 0 ? undefined : { name: "data", size, replicas },
    endpoints: endpoint === "none" ? [] : endpoint === undefined ? undefined : [endpoint],
  }).map(([line, option = ""]) => [line, option === "--name" ? "--cluster" : option]);
}
