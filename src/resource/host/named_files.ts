/**
 * Lists the scripts, certificates and secrets that a configuration refers to, and the nodes that need
 * each.
 */
import { healthCommandOf } from "../../config/endpoint_types.ts";
import { basename, isAbsolute, resolve } from "node:path";
import { type Config, devicesOf, type ResourceConfig } from "../../config/types.ts";
import { findHeartbeatScript } from "../kinds/heartbeat.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { agentPath } from "../kinds/ocf.ts";
import { runsHook } from "../../config/hook_types.ts";
import { checksOn } from "../../config/constraints/check_results.ts";
import { isProvided } from "../../config/resource_types.ts";
import { valueFilesOf } from "../value_files.ts";

/** A file, and the nodes that need it. */
export interface NamedFile {
  readonly path: string;
  readonly kind: "configuration" | "key" | "script" | "tls" | "secret";
  readonly nodes: readonly string[];
}

/** Larger files are neither copied nor compared. */
export const MAX_BYTES = 4 << 20;
const INTERPRETER = /^((ba|da|k|z)?sh|perl|python|ruby|php|node)[\d.]*$/;
/**
 * Matches the paths that belong to the distribution. /usr/lib/ocf is excluded because custom
 * resource agents are installed there too.
 */
const SYSTEM_PATH = /^\/(s?bin|lib|usr(?!\/local\/|\/lib\/ocf\/))\//;

/** Lists each file that the configuration refers to once, except those on a volume. */
export function referencedFiles(config: Config): NamedFile[] {
  const { cluster, groups, volumes } = config;
  const all = config.nodes.map(({ name }) => name);
  const devices = config.nodes.flatMap(({ fence }) => fence.flatMap(devicesOf));
  const bounded = [cluster.alert ?? [], ...devices.filter((each) => "command" in each)].flat();
  const files = (kind: NamedFile["kind"], nodes: readonly string[], paths: readonly string[]) =>
    paths.map((path) => ({ path: resolve(path), kind, nodes }));
  const further = [
    ...files("script", all, bounded.flatMap(({ command }) => scriptsIn(command))),
    ...files("script", all, devices.flatMap((each) => "agent" in each ? [each.agent] : [])),
    ...groups.flatMap((group) =>
      files("script", group.candidates, group.resources.flatMap(scriptsOf))
    ),
    ...groups.flatMap(({ candidates, resources }) =>
      files("secret", candidates, resources.flatMap((it) => Object.values(valueFilesOf(it))))
    ),
    ...groups.flatMap(({ candidates, resources }) =>
      resources.filter(isProvided).flatMap(({ provider }) => [
        ...files("secret", candidates, [provider.credentialsFile ?? []].flat()),
        ...provider.kind === "command"
          ? files("script", candidates, [
            ...scriptsIn(provider.claim),
            ...scriptsIn(provider.holder),
          ])
          : files("tls", candidates, [provider.caFile ?? []].flat()),
      ])
    ),
    ...(config.hooks ?? []).flatMap((hook) =>
      files("script", all.filter((node) => runsHook(hook, node, groups)), scriptsIn(hook.command))
    ),
    ...all.flatMap((node) =>
      checksOn(config, node).flatMap((check) =>
        "command" in check ? files("script", [node], scriptsIn(check.command)) : []
      )
    ),
    ...volumes.flatMap(({ replicas, backup, snapshots }) =>
      [backup?.test, snapshots?.before, snapshots?.after].flatMap((each) =>
        files("script", replicas.map(({ node }) => node), scriptsIn(each?.command))
      )
    ),
    ...volumes.flatMap(({ replicas, export: { tcp } }) =>
      files("tls", replicas.map(({ node }) => node), Object.values(tcp?.tls ?? {}))
    ),
    ...volumes.flatMap(({ replicas, backup }) =>
      files(
        "secret",
        replicas.map(({ node }) => node),
        [backup?.keyFile ?? [], backup?.credentialsFile ?? []].flat(),
      )
    ),
  ];
  return [...Map.groupBy(further, ({ path }) => path)]
    .filter(([path]) => !isOnVolume(path, config))
    .map(([, same]) => ({ ...same[0]!, nodes: same.flatMap(({ nodes }) => nodes) }));
}

/**
 * Whether a file needs no copying between nodes, because it belongs to the operating system or is
 * on a group's mount.
 */
export function isSystemOrVolumeFile(path: string, config: Config): boolean {
  return SYSTEM_PATH.test(path) || isOnVolume(path, config);
}

function isOnVolume(path: string, { groups }: Config): boolean {
  return groups.some(({ resources }) =>
    resources.some((each) => each.kind === "mount" && isWithin(path, each.path))
  );
}

/** The files that a resource runs or reads. */
export function scriptsOf(resource: ResourceConfig): string[] {
  const directory = resource.kind === "command" ? resource.directory : undefined;
  return [...ownScriptsOf(resource), ...scriptsIn(healthCommandOf(resource), directory)];
}

function ownScriptsOf(resource: ResourceConfig): string[] {
  switch (resource.kind) {
    case "process":
      return [resource.command, resource.health].flatMap((each) =>
        scriptsIn(each, resource.directory)
      );
    case "command":
      return [resource.start, resource.stop, resource.status].flatMap((each) => scriptsIn(each));
    case "compose":
      return [...resource.files];
    case "lsb":
      return [resource.script];
    case "vm":
      return [resource.xml];
    case "ocf":
      return [agentPath(resource)];
    case "heartbeat":
      // Do not access the directory, because it may be on a frozen volume.
      if (resource.directory !== undefined || isAbsolute(resource.script)) {
        return [resolve(resource.directory ?? "/", resource.script)];
      }
      try {
        return [findHeartbeatScript(resource)];
      } catch {
        // The script is missing on this machine. A node that needs it reports that itself.
        return [];
      }
    default:
      return [];
  }
}

/**
 * Returns the program of a command, or the script that its interpreter runs. Other arguments are
 * ignored, because they may be node-specific data.
 */
export function scriptsIn(
  [program = "", first = "-"]: readonly string[] = [],
  directory?: string,
): string[] {
  const isInterpreted = INTERPRETER.test(basename(program));
  if (isInterpreted ? first.startsWith("-") : !program.includes("/")) return [];
  const path = isInterpreted ? first : program;
  return isAbsolute(path) || directory !== undefined ? [resolve(directory ?? "/", path)] : [];
}
