/**
 * The global options, and the configuration and local node that they select.
 *
 * @module
 */
import { path } from "@optique/run/valueparser";
import { loadConfig } from "../../config/load.ts";
import { formatProblem } from "../../config/syntax/problem.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { type GlobalOptions, globalOptionsOf, type GlobalsParser } from "./global_options.ts";
import { nodeName } from "./names.ts";

export type { GlobalOptions };

/** The parser of the global options for help, usage errors and shell completion. */
export const globalOptions: GlobalsParser = globalOptionsOf(
  nodeName,
  (metavar) => path({ metavar }),
);

/**
 * Loads the configuration that the options select, for commands that require a valid one.
 *
 * @throws {CommandError} with one line per problem, and exit code 2
 */
export function openConfig(options: GlobalOptions): Config {
  if (options.loaded !== undefined) return options.loaded;
  const { config, problems } = loadConfig(options.config, options.paths);
  if (config !== undefined) return config;
  const lines = problems.map((problem) => formatProblem(options.config, problem));
  throw new CommandError(lines.join("\n"), EXIT.usage);
}

/**
 * Returns the local node, which is identified by `--node` or otherwise by the host name (see
 * {@linkcode nodeOfHost}).
 *
 * @throws {CommandError} with exit code 2 if the configuration has no such node
 */
export function localNode(config: Config, options: GlobalOptions): NodeConfig {
  const node = findLocalNode(config, options);
  if (node !== undefined) return node;
  const names = config.nodes.map((node) => node.name).join(", ");
  const who = options.node === undefined ? `this host, ${Deno.hostname()},` : options.node;
  throw new CommandError(
    `${config.file}: ${who} is not a node of the cluster. Use --node to specify one of ${names}`,
    EXIT.usage,
  );
}

/**
 * Like {@linkcode localNode}, but returns undefined if this machine is not a node of the cluster.
 */
export function findLocalNode(config: Config, options: GlobalOptions): NodeConfig | undefined {
  if (options.node === undefined) return nodeOfHost(config.nodes, Deno.hostname());
  return nodeNamed(config.nodes, options.node);
}

/** Finds a node by name. Case is ignored, because node names are host names. */
export function nodeNamed<Node extends { readonly name: string }>(
  nodes: readonly Node[],
  wanted: string,
): Node | undefined {
  return nodes.find(({ name }) => name.toLowerCase() === wanted.toLowerCase());
}

/**
 * Finds the node that matches a host name. Case and domain may differ, because DHCP or an installer
 * can change them after the configuration was written.
 */
export function nodeOfHost(
  nodes: readonly NodeConfig[],
  hostname: string,
): NodeConfig | undefined {
  const host = hostname.toLowerCase();
  const found = nodeNamed(nodes, host) ?? nodeNamed(nodes, host.split(".")[0]!);
  if (found !== undefined) return found;
  const inDomains = nodes.filter(({ name }) => name.toLowerCase().startsWith(`${host}.`));
  return inDomains.length === 1 ? inDomains[0] : undefined;
}
