/** Finds the configuration, the local node and the volume that a command refers to. */
import { CommandError, EXIT } from "../base/exit.ts";
import { loadConfig } from "./load.ts";
import { readText } from "./file.ts";
import { formatProblem, type Problem, Problems } from "./syntax/problem.ts";
import type { Config, NodeConfig, PathsConfig, VolumeConfig } from "./types.ts";

/** Selects a configuration and one of its nodes. */
export interface ConfigSelection {
  /** The path of the configuration file, from `-c` or `--config`. */
  readonly config: string;
  /** The value of `--node`. If it is undefined, the host name identifies the local node. */
  readonly node: string | undefined;
  /** The values of `--state-dir` and `--runtime-dir` as absolute paths. They override `[paths]`. */
  readonly paths: Partial<PathsConfig>;
  /** A configuration that is used instead of reading the file. */
  readonly loaded?: Config;
}

/**
 * Loads the configuration that the options select, for commands that require a valid one.
 *
 * @throws {CommandError} with one line per problem, and exit code 2
 */
export function openConfig(options: ConfigSelection): Config {
  if (options.loaded !== undefined) return options.loaded;
  const { config, problems } = loadConfig(options.config, options.paths);
  return config ?? refuseFile(options.config, problems);
}

/** Reads a configuration file without validating it. Throws a usage error if it is unreadable. */
export function openText(file: string): string {
  const problems = new Problems();
  return readText(file, problems) ?? refuseFile(file, problems.list());
}

/** Throws a usage error with one line for each problem of a file. */
export function refuseFile(file: string, problems: readonly Problem[]): never {
  throw new CommandError(problems.map((each) => formatProblem(file, each)).join("\n"), EXIT.usage);
}

/**
 * Returns the local node, which is identified by `--node` or otherwise by the host name (see
 * {@linkcode nodeOfHost}).
 *
 * @throws {CommandError} with exit code 2 if the configuration has no such node
 */
export function localNode(config: Config, options: ConfigSelection): NodeConfig {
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
export function findLocalNode(config: Config, options: ConfigSelection): NodeConfig | undefined {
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

/** Finds a volume by name. Throws a usage error that lists the valid names if there is none. */
export function findVolume(config: Config, name: string): VolumeConfig {
  const volume = config.volumes.find((candidate) => candidate.name === name);
  if (volume !== undefined) return volume;
  const names = config.volumes.map((candidate) => candidate.name).join(", ");
  throw new CommandError(
    `${config.file}: there is no volume ${name}. ` +
      (names === "" ? "No volumes are configured" : `The configured volumes are: ${names}`),
    EXIT.usage,
  );
}
