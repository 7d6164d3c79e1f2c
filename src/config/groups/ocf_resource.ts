/**
 * Reads resources of kind `ocf`, which are run by Open Cluster Framework (OCF) resource agents.
 *
 * @module
 */
import { checkPlainName, isPlainName } from "../values/names.ts";
import { valueFiles } from "../values/program.ts";
import type { Place } from "../syntax/problem.ts";
import type { ResourceContext, Times } from "./resource_context.ts";
import {
  boolean,
  fail,
  type Field,
  integer,
  type Reader,
  table,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { OcfResource, ResourceConfig } from "../types.ts";
import { warnOfContainerAgent } from "./unguarded_containers.ts";

const MAX_CHECK_LEVEL = 20;
const SOURCE_AGENT = "IPsrcaddr";
const ACTIONS = ["start", "stop", "monitor"] as const;

/**
 * Reads the short form, `"ocf:PROVIDER:AGENT"`. It has no parameters, and is named after the
 * resource agent.
 */
export function lineToOcf(
  words: string,
  at: Place,
  times: Times,
  context: ResourceContext,
): OcfResource | undefined {
  const options = { name: undefined, parameters: {}, checkLevel: 0, advised: ACTIONS };
  return ocfResource({ value: words, at }, options, times, context);
}

/** Reads the table form, `{ kind = "ocf", agent = "PROVIDER:AGENT", … }`. */
export function readOcf(
  reader: TableReader,
  times: () => Times,
  context: ResourceContext,
): OcfResource | undefined {
  const agent = reader.required("agent", text, `"heartbeat:Dummy"`);
  const name = reader.optional("name", text);
  const given = reader.optional("parameters", parameters);
  const files = reader.optional("parameter_files", valueFiles(parameters, given?.value));
  const level = reader.optional("check_level", integer(0, MAX_CHECK_LEVEL));
  const unpromoted = reader.optional("unpromoted", boolean)?.value;
  const base = times();
  const options = {
    name,
    parameters: given?.value ?? {},
    ...(files && { parameterFiles: files.value }),
    checkLevel: level?.value ?? 0,
    advised: ACTIONS.filter((action) => !reader.has(`${action}_timeout`)),
    ...(unpromoted && { unpromoted }),
  };
  return agent && ocfResource(agent, options, base, context);
}

function ocfResource(
  agent: Field<string>,
  options:
    & Pick<OcfResource, "parameters" | "parameterFiles" | "checkLevel" | "advised" | "unpromoted">
    & {
      readonly name: Field<string> | undefined;
    },
  base: Times,
  context: ResourceContext,
): OcfResource | undefined {
  const { claims, problems } = context;
  const parts = agent.value.replace(/^ocf:/, "").split(":");
  const [provider = "", type = ""] = parts;
  if (parts.length !== 2 || !parts.every(isPlainName)) {
    const example = isPlainName(agent.value) ? `heartbeat:${agent.value}` : "heartbeat:Dummy";
    const [named, ...more] = agent.value.split(/\s+/);
    const fix = more.length > 0
      ? `parameters require the table form: { kind = "ocf", agent = "${named}", parameters = { … } }`
      : `write PROVIDER:AGENT, such as "${example}"`;
    problems.error(
      agent.at,
      `${JSON.stringify(agent.value)} is not a valid resource agent; ${fix}`,
    );
    return undefined;
  }
  warnOfAddress(type, agent.at, context);
  warnOfContainerAgent(type, options.parameters, agent.at, problems);
  const name = options.name ?? { value: type, at: agent.at };
  if (!checkPlainName(name.value, name.at, problems)) return undefined;
  claims.claim(`resource name ${name.value}`, name.at, problems);
  const id = `ocf:${name.value}`;
  return {
    kind: "ocf",
    id,
    ...base,
    provider,
    agent: type,
    ...options,
    name: name.value,
  };
}

/** Why `IPsrcaddr` is unsafe, and what replaces it. Its stop action does not run in a suspension. */
export const SOURCE_AGENT_HAZARD =
  "IPsrcaddr rewrites the node's own routes, so the node loses them and can become unreachable " +
  "when a loss of quorum removes the virtual IP address. Replace it with " +
  '{ kind = "route", destination = "SUBNET", interface = "INTERFACE", source = "ADDRESS" } and ' +
  '{ kind = "route", destination = "default", gateway = "GATEWAY", source = "ADDRESS" }';

/** Whether a resource runs `IPsrcaddr`, as a resource agent or as a Heartbeat script. */
export function isSourceAgent(resource: ResourceConfig): boolean {
  return resource.kind === "ocf" && resource.agent === SOURCE_AGENT ||
    resource.kind === "heartbeat" && resource.script === SOURCE_AGENT;
}

/**
 * Warns about resource agents that add an IP address or make it the source address. Unlike that of
 * an `ip` resource, their address does not expire if both the agent and its guard die.
 */
export function warnOfAddress(agent: string, at: Place, { problems }: ResourceContext): void {
  if (agent === SOURCE_AGENT) problems.warning(at, SOURCE_AGENT_HAZARD);
  if (!["IPaddr", "IPaddr2", "IPv6addr"].includes(agent)) return;
  problems.warning(
    at,
    `the address of ${agent} stays if the agent and its guard are killed together, so two nodes ` +
      'could have the address; use "ip:ADDRESS/PREFIX", which expires without them',
  );
}

/** Reads the parameters of a resource agent. Numbers and booleans may be written without quotes. */
const parameters: Reader<Readonly<Record<string, string>>> = (value, problems) => {
  const result: [string, string][] = [];
  for (const [name, entry] of table(value, problems)?.entries ?? []) {
    const { value: content } = entry;
    const plain = content.kind === "integer" || content.kind === "float" ||
      content.kind === "boolean";
    const written = plain ? String(content.value) : text(content, problems);
    if (!/^[A-Za-z_][A-Za-z0-9_]*$/.test(name) || name.startsWith("CRM_meta_")) {
      fail(
        content,
        `${JSON.stringify(name)} is not a valid parameter name; use a name from the resource ` +
          "agent's metadata",
        problems,
      );
    } else if (written !== undefined) result.push([name, written]);
  }
  return Object.fromEntries(result);
};
