/**
 * The global options, and the configuration and local node that they select.
 *
 * @module
 */
import { path } from "@optique/run/valueparser";
import { loadConfig } from "../../config/load.ts";
import { formatProblem } from "../../config/syntax/problem.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { CommandError, EXIT } from "./exit.ts";
import { type GlobalOptions, globalOptionsOf, type GlobalsParser } from "./global_options.ts";
import { nodeName } from "./names.ts";

export type { GlobalOptions };

/** The parser of the global options for help, usage errors and shell completion. */
export const globalOptions: GlobalsParser = globalOptionsOf(
  nodeName,
  (metavar) => path({ metavar }),
);

/**
 * The configuration named by the options, for commands that cannot go on without.
 *
 * @throws {CommandError} with every problem, one a line, and exit code 2
 */
export function openConfig(options: GlobalOptions): Config {
  if (options.loaded !== undefined) return options.loaded;
  const { config, problems } = loadConfig(options.config, options.paths);
  if (config !== undefined) return config;
  const lines = problems.map((problem) => formatProblem(options.config, problem));
  throw new CommandError(lines.join("\n"), EXIT.usage);
}

/**
 * The node that this machine is: the one that `--node` names, else the one that the host name names,
 * see {@linkcode nodeOfHost}.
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

/** The node of `--node` or of this host, for commands that work elsewhere, too; undefined: no node. */
export function findLocalNode(config: Config, options: GlobalOptions): NodeConfig | undefined {
  if (options.node === undefined) return nodeOfHost(config.nodes, Deno.hostname());
  return nodeNamed(config.nodes, options.node);
}

/** Names are host names, whose case means nothing. */
export function nodeNamed<Node extends { readonly name: string }>(
  nodes: readonly Node[],
  wanted: string,
): Node | undefined {
  return nodes.find(({ name }) => name.toLowerCase() === wanted.toLowerCase());
}

/**
 * The node that a host is by its name, whose case and domain DHCP or an installer may have changed since the
 * file was written.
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
