/** Which files a configuration names, and which node needs each. */
import { basename, dirname, isAbsolute, resolve } from "node:path";
import { readAt } from "../../agent/disk/disk_content.ts";
import type { Config, ResourceConfig } from "../../config/types.ts";
import { findHeartbeatScript } from "../../resource/heartbeat.ts";
import { isWithin } from "../../resource/mount_table.ts";
import { agentPath } from "../../resource/ocf.ts";
import { CommandError } from "../exit.ts";
import { reasonOf, statIfThere } from "../new_file.ts";
import type { Parcel } from "./orders.ts";

/** A file, and the nodes that need it. */
export interface NamedFile {
  readonly path: string;
  readonly kind: Parcel["kind"];
  readonly nodes: readonly string[];
}

const MAX_BYTES = 4 << 20;
const INTERPRETER = /^((ba|da|k|z)?sh|perl|python|ruby|php|node)[\d.]*$/;
/** The distribution's. Agents of one's own stand between those of packages. */
const OF_SYSTEM = /^\/(s?bin|lib|usr(?!\/local\/|\/lib\/ocf\/))\//;

/** Each once, the configuration last: an agent that finds it finds all that it names. */
export function namedFiles(config: Config): NamedFile[] {
  const { cluster, groups, volumes } = config;
  const all = config.nodes.map(({ name }) => name);
  const mounts = groups.flatMap(({ resources }) => resources).filter((each) =>
    each.kind === "mount"
  );
  const bounded = [cluster.alert ?? [], ...config.nodes.map(({ fence }) => fence)].flat();
  const files = (kind: Parcel["kind"], nodes: readonly string[], paths: readonly string[]) =>
    paths.map((path) => ({ path: resolve(path), kind, nodes }));
  const further = [
    ...files("script", all, bounded.flatMap(({ command }) => scriptsIn(command))),
    ...groups.flatMap((group) =>
      files("script", group.candidates, group.resources.flatMap(scriptsOf))
    ),
    ...volumes.flatMap(({ replicas, export: { tcp } }) =>
      files("tls", replicas.map(({ node }) => node), Object.values(tcp?.tls ?? {}))
    ),
  ];
  return [
    ...[...Map.groupBy(further, ({ path }) => path)]
      // What is on a volume comes with its group.
      .filter(([path]) => !mounts.some((mount) => isWithin(path, mount.path)) && !isOfPackage(path))
      .map(([, same]) => ({ ...same[0]!, nodes: same.flatMap(({ nodes }) => nodes) })),
    ...files("key", all, [cluster.keyFile]),
    ...files("configuration", all, [config.file]),
  ];
}

/** The file as it is now, or why it is not copied. Throws a {@link CommandError} if it cannot be read. */
export function parcelOf({ path, kind }: NamedFile): Parcel | string {
  try {
    const { isFile, size, mode } = Deno.statSync(path);
    if (!isFile) return "it is no regular file";
    if (readAt(path, 0, 1024).includes(0)) {
      return "it is no text, and may be for this processor only";
    }
    if (size > MAX_BYTES) return `it has more than ${MAX_BYTES >> 20} MiB`;
    const owner = kind === "script" ? answerOf("stat", "-Lc", "%U:%G", path) : undefined;
    return {
      path,
      kind,
      base64: Deno.readFileSync(path).toBase64(),
      mode: mode! & 0o777,
      folderMode: Deno.statSync(dirname(path)).mode! & 0o755,
      ...(owner !== undefined && { owner }),
    };
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return "it is not on this machine";
    throw new CommandError(
      `${path}: cannot be read, ${reasonOf(error)}; become root, or name it with --except`,
    );
  }
}

function scriptsOf(resource: ResourceConfig): string[] {
  switch (resource.kind) {
    case "process":
      return [resource.command, resource.health].flatMap((each) =>
        scriptsIn(each, resource.directory)
      );
    case "command":
      return [resource.start, resource.stop, resource.status].flatMap((each) => scriptsIn(each));
    case "lsb":
      return [resource.script];
    case "ocf":
      return [agentPath(resource)];
    case "heartbeat":
      try {
        return [findHeartbeatScript(resource)];
      } catch {
        // A node that lacks it, too, says so.
        return [];
      }
    default:
      return [];
  }
}

/** The program, or what an interpreter runs. Other arguments may be a node's own data. */
function scriptsIn(
  [program = "", first = "-"]: readonly string[] = [],
  directory?: string,
): string[] {
  const isInterpreted = INTERPRETER.test(basename(program));
  if (isInterpreted ? first.startsWith("-") : !program.includes("/")) return [];
  const path = isInterpreted ? first : program;
  return isAbsolute(path) || directory !== undefined ? [resolve(directory ?? "/", path)] : [];
}

function isOfPackage(named: string): boolean {
  const path = statIfThere(named) === undefined ? named : Deno.realPathSync(named);
  return OF_SYSTEM.test(path) ||
    (answerOf("dpkg-query", "-S", path.replace(/[*?[\\]/g, "\\$&")) ??
        answerOf("rpm", "-qf", path)) !== undefined;
}

/** What a program prints; undefined: it fails, or this machine has none. */
function answerOf(program: string, ...args: string[]): string | undefined {
  try {
    const { success, stdout } = new Deno.Command(program, { args, stdin: "null" }).outputSync();
    return success ? new TextDecoder().decode(stdout).trim() : undefined;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}
