/** Locates an OCF resource agent and reads its metadata: parameters and recommended timeouts. */

import type { OcfResource } from "../../config/types.ts";
import { runCommand } from "../process/child.ts";
import { stampOfInfo } from "../../os/disk/file_stamp.ts";

/** The directory that all distributions use for resource agents. OCF_ROOT overrides it. */
const DEFAULT_ROOT = "/usr/lib/ocf";
/** Promotable resource agents that run an ordinary service unless replication is configured. */
const SERVE_UNPROMOTED = ["pgsql", "mysql", "db2", "SAPInstance", "portblock"];
/** The agents of Debian 12 and 13 whose purpose depends on the attributes or daemons of Pacemaker. */
const NEED_PACEMAKER = [
  /^pacemaker:(?!Dummy$|Stateful$)/,
  /^linbit:drbd-attr$/,
  /^heartbeat:(ClusterMon|NodeUtilization|SysInfo|pingd|storage-mon|rabbitmq-cluster)$/,
  /^heartbeat:((eth|ovs)monitor|(lxd|machine)-info|azure-events.*|openstack-.*)$/,
];
/** The metadata by the path of the agent, with the state of the file from which it was read. */
const cache = new Map<string, { readonly stamp: string; readonly xml: string }>();

function ocfRoot(): string {
  return Deno.env.get("OCF_ROOT") || DEFAULT_ROOT;
}

/** The path at which a resource's agent is expected. */
export function agentPath({ provider, agent }: OcfResource): string {
  return `${ocfRoot()}/resource.d/${provider}/${agent}`;
}

/** The environment variables that every action of a resource agent receives. */
export function agentEnvironment(config: OcfResource): Record<string, string> {
  return {
    ...Object.fromEntries(
      Object.entries(config.parameters).map(([name, value]) => [`OCF_RESKEY_${name}`, value]),
    ),
    OCF_ROOT: ocfRoot(),
    OCF_RA_VERSION_MAJOR: "1",
    OCF_RA_VERSION_MINOR: "1",
    OCF_RESOURCE_INSTANCE: config.name,
    OCF_RESOURCE_TYPE: config.agent,
    OCF_RESOURCE_PROVIDER: config.provider,
  };
}

/** The part of an agent's meta-data that a configuration is checked against. */
export interface AgentMetadata {
  readonly parameters: readonly {
    readonly name: string;
    readonly required: boolean;
    readonly default?: string;
    readonly isFlag?: true;
  }[];
  readonly actions: readonly string[];
  /** The recommended timeout of each action, in milliseconds. */
  readonly timeouts: Readonly<Record<string, number>>;
}

/** The resource agent has run, but its action `meta-data` has failed. */
export class NoMetadata extends Error {}

/** Asks the agent of a resource, and again after each upgrade. Rejects if it does not answer. */
export async function readMetadata(
  config: OcfResource,
  signal: AbortSignal,
): Promise<AgentMetadata> {
  const path = agentPath(config);
  // The attempt to run the agent reports why its file cannot be examined.
  const stamp = await Deno.stat(path).then(stampOfInfo, () => "");
  const known = cache.get(path);
  const xml = known?.stamp === stamp ? known.xml : await askForMetadata(config, signal);
  cache.set(path, { stamp, xml });
  return parseMetadata(xml, config.checkLevel);
}

async function askForMetadata(config: OcfResource, signal: AbortSignal): Promise<string> {
  const lines: string[] = [];
  const { code, text } = await runCommand({
    command: [agentPath(config), "meta-data"],
    title: `${agentPath(config)} meta-data`,
    environment: agentEnvironment({ ...config, parameters: {} }),
    directory: "/",
    onLine: (line, from) => {
      if (from === "stdout") lines.push(line);
    },
  }, signal);
  if (code !== 0) throw new NoMetadata(text);
  return lines.join("\n");
}

/**
 * Returns an error and its fix if the resource agent would serve only after a promotion. Otherwise
 * returns null.
 */
export function whyPromotable(config: OcfResource, { actions }: AgentMetadata): string | null {
  const { provider, agent, parameters, unpromoted } = config;
  const isPlain = provider === "heartbeat" && SERVE_UNPROMOTED.includes(agent) &&
    (parameters["rep_mode"] ?? "none") === "none";
  if (!actions.includes("promote") || isPlain || unpromoted) return null;
  return `${provider}:${agent} is promotable: it expects to run on several nodes and to serve only ` +
    "where it is promoted. bascule runs a group on one node and never promotes a resource. Run " +
    "the plain service on a volume, or set unpromoted = true if it serves without being " +
    "promoted";
}

/** Whether an agent calls tools of Pacemaker that it cannot work without. */
export function needsPacemaker({ provider, agent }: OcfResource): boolean {
  return NEED_PACEMAKER.some((names) => names.test(`${provider}:${agent}`));
}

/**
 * The defaults of the required parameters. Resource agents apply the other defaults themselves,
 * often more accurately than their metadata states.
 */
export function requiredDefaults({ parameters }: AgentMetadata): Record<string, string> {
  return Object.fromEntries(
    parameters.flatMap((each) => each.required && each.default ? [[each.name, each.default]] : []),
  );
}

const ENTITIES: Readonly<Record<string, string>> = {
  lt: "<",
  gt: ">",
  amp: "&",
  quot: '"',
  apos: "'",
};
const ATTRIBUTE = /([\w:-]+)\s*=\s*(?:"([^"]*)"|'([^']*)')/g;
const TAG = /<(parameter|content|action)\b((?:\s+[\w:-]+\s*=\s*(?:"[^"]*"|'[^']*'))*)\s*\/?>/g;

/**
 * Extracts the parameters and actions. Descriptions cannot contain these tags, because they are
 * escaped. `depth` is the check level whose monitor timeout is wanted.
 */
export function parseMetadata(xml: string, depth = 0): AgentMetadata {
  const plain = xml.replace(/<!--.*?-->|<!\[CDATA\[.*?\]\]>/gs, "");
  const parameters: { name: string; required: boolean; default?: string; isFlag?: true }[] = [];
  const actions = new Set<string>();
  const timeouts: Record<string, number> = {};
  for (const [, tag, attributes = ""] of plain.matchAll(TAG)) {
    const values = new Map(
      [...attributes.matchAll(ATTRIBUTE)].map(([, name, a, b]) => [name, a ?? b ?? ""]),
    );
    const name = values.get("name") ?? "";
    if (tag === "parameter") {
      parameters.push({ name, required: ["1", "true"].includes(values.get("required") ?? "") });
    } else if (tag === "content") {
      const [parameter, value] = [parameters.at(-1), values.get("default")];
      if (parameter && values.get("type") === "boolean") parameter.isFlag = true;
      if (parameter && value) {
        parameter.default = value.replace(/&(\w+);/g, (all, it) => ENTITIES[it] ?? all);
      }
    } else {
      actions.add(name);
      const timeout = milliseconds(values.get("timeout") ?? "");
      // The monitor action has a separate timeout for each depth and role.
      const isMeant = values.get("depth") === String(depth) && !values.has("role");
      if (timeout !== undefined && (isMeant || !(name in timeouts))) timeouts[name] = timeout;
    }
  }
  return { parameters, actions: [...actions], timeouts };
}

/** Parses a duration from the metadata. A number without a unit means seconds. */
function milliseconds(written: string): number | undefined {
  const [, number, unit = ""] = /^\s*(\d+)\s*(ms|msec|s|sec|m|min|h|hr)?\s*$/.exec(written) ?? [];
  if (number === undefined) return undefined;
  const factor = { ms: 1, msec: 1, m: 60_000, min: 60_000, h: 3_600_000, hr: 3_600_000 }[unit];
  return Number(number) * (factor ?? 1_000);
}
