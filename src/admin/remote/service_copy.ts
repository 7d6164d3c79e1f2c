/** The sending end of `bascule config copy`. */
import { basename, dirname, join, resolve } from "node:path";
import { CommandError, EXIT } from "../../base/exit.ts";
import { count } from "../../base/format.ts";
import type { Interactive } from "../../base/terminal.ts";
import { type ConfigSelection, localNode, openConfig } from "../../config/selection.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { reasonOf } from "../../os/disk/file_errors.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import type { SshOptions } from "../../os/process/ssh.ts";
import { copiedPaths } from "../../resource/comparison/copied.ts";
import { isCommonFolder, isLocalFile, matcherOf } from "../../resource/comparison/exclusions.ts";
import { FileView } from "../../resource/comparison/file_view.ts";
import { mountsOf } from "../../resource/comparison/subjects.ts";
import { isSystemOrVolumeFile, MAX_BYTES } from "../../resource/host/named_files.ts";
import { onAll } from "./copy.ts";
import type { ServiceFile } from "./messages.ts";
import { requireTrusted } from "./named_files.ts";
import { RemoteNode } from "./remote_node.ts";
import { packAttributes } from "./service_attributes.ts";
import { ALREADY_SAME, exists } from "./service_files.ts";

const UNTOUCHED = "No file was changed";
const ON_MOUNT = "it is on the mount of a group";
const IRREGULAR = "it is not a regular file";
const STAT_TIMEOUT_MS = 60_000;
/** A receiver must store all files before the sender's wait for its reply ends. */
const MAX_ENTRIES = 5000;
const MAX_TOTAL_BYTES = 64 << 20;

/** The options of `bascule config copy`. */
export interface ServiceCopyOptions extends ConfigSelection, SshOptions, Interactive {
  readonly files: readonly string[];
  readonly to: readonly string[];
  readonly yes: boolean | undefined;
}

/** Those of the `others` that `--to` selects. `noun` describes them in a refusal. */
export function receiversAmong(
  others: readonly NodeConfig[],
  to: readonly string[],
  noun: string,
): NodeConfig[] {
  if (others.length === 0) throw new CommandError(`there is no other ${noun}`, EXIT.usage);
  const names = others.map(({ name }) => name);
  const wrong = to.find((name) => !names.includes(name));
  if (wrong !== undefined) {
    const text = `--to: ${wrong} is not another ${noun}. Specify one of ${names.join(", ")}`;
    throw new CommandError(text, EXIT.usage);
  }
  return others.filter(({ name }) => to.length === 0 || to.includes(name));
}

/** Replaces no file until every node has stored all of them under temporary names. */
export async function runCopyFiles(options: ServiceCopyOptions): Promise<number> {
  const { terminal } = options;
  const config = openConfig(options);
  const self = localNode(config, options);
  const others = config.nodes.filter((node) => node !== self && !node.witness);
  const targets = receiversAmong(others, options.to, "data node");
  const { paths, folders } = await expandFolders(config, options.files, terminal.printError);
  const files = await packServiceFiles(config, paths, {
    folders,
    skipsSystemTargets: folders.length > 0,
  });
  const parcel = { files, folders, mounts: mountsOf(config), configFile: resolve(config.file) };
  const type = "stageServiceFilesWithAttributes";
  for (const { path, link } of files) {
    if (link === undefined || !await isDangling(path, parcel.mounts)) continue;
    terminal.printError(`${path} is a link to ${link}, which does not exist on ${self.name}.`);
  }
  const remotes: RemoteNode[] = [];
  try {
    const newer = (await onAll(targets, async (node) => {
      const remote = await RemoteNode.connect(node, options);
      remotes.push(remote);
      const paths = await remote.ask({ type, ...parcel });
      return paths.map((path) => `${path} is newer on ${node.name} than on ${self.name}.`);
    }, () => UNTOUCHED)).flat();
    for (const line of newer) terminal.printError(line);
    if (newer.length > 0) terminal.confirm("Replace the newer files?", options.yes ?? false);
    await onAll(remotes, async (remote) => {
      const lines = await remote.ask({ type: "replaceServiceFiles" });
      for (const line of folders.length > 0 ? withSameCounted(lines) : lines) {
        terminal.printLine(`${remote.name}: ${line}`);
      }
    }, () => "Some files may have been replaced. Fix the problem, and run the command again");
    return EXIT.done;
  } finally {
    await Promise.all(remotes.map((remote) => remote.close()));
  }
}

function withSameCounted(lines: readonly string[]): string[] {
  const changes = lines.filter((line) => !line.endsWith(ALREADY_SAME));
  const same = lines.length - changes.length;
  return same > 0 ? [...changes, `${count(same, "file")} needed no change`] : changes;
}

/**
 * Replaces each directory among the arguments with its entries. Those that are never copied are left
 * out with a note. Links within a directory are not entered.
 */
export async function expandFolders(
  config: Config,
  named: readonly string[],
  say: (line: string) => void,
): Promise<{ paths: string[]; folders: string[] }> {
  const view = new FileView(mountsOf(config));
  const listed = copiedPaths(config);
  const paths: string[] = [];
  const folders: string[] = [];
  let bytes = 0;
  const whyLeftOut = (path: string) =>
    view.isMounted(path) ? ON_MOUNT : whyKept(config, path, listed);
  // The key compare_except may name a path through a link, as the argument does.
  const enter = (folder: string, spelled: string, root: string) => {
    folders.push(folder);
    for (const { name, isDirectory, isFile, isSymlink } of Deno.readDirSync(folder)) {
      const path = join(folder, name);
      const reason = whyLeftOut(path) ?? whyLeftOut(join(spelled, name)) ??
        (isDirectory || isFile || isSymlink ? null : IRREGULAR);
      if (reason !== null) say(`${path} is not copied: ${reason}.`);
      else if (isDirectory) enter(path, join(spelled, name), root);
      else {
        paths.push(path);
        bytes += Deno.lstatSync(path).size;
      }
      if (paths.length + folders.length <= MAX_ENTRIES && bytes <= MAX_TOTAL_BYTES) continue;
      const limit = `${MAX_ENTRIES} files or ${MAX_TOTAL_BYTES >> 20} MiB`;
      throw new CommandError(`${root} has more than ${limit}. Copy it in parts`, EXIT.usage);
    }
  };
  for (const name of named) {
    const { path, info } = await view.resolve(resolve(name));
    // As for other programs, a final slash stands for the target of a link.
    if (!info?.isDirectory || Deno.lstatSync(name).isSymlink) {
      paths.push(name);
      continue;
    }
    const refusal = dirname(path) === "/" || isCommonFolder(path)
      ? "it belongs to the whole machine. Specify the files and directories of the service"
      : whyLeftOut(resolve(name)) ?? whyLeftOut(path);
    if (refusal !== null) throw new CommandError(`${name} is not copied: ${refusal}`, EXIT.usage);
    try {
      enter(path, resolve(name), name);
    } catch (error) {
      if (error instanceof CommandError) throw error;
      throw new CommandError(`${name} cannot be read: ${reasonOf(error)}`, EXIT.usage);
    }
  }
  return { paths, folders };
}

interface PackOptions {
  /** Receives the reason why a file is left out. By default, that reason is thrown. */
  readonly refused?: (error: CommandError, path: string) => void;
  /** Files that count as listed in the key `compare`. */
  readonly listed?: readonly string[];
  /** Directories that are copied even if they are empty. */
  readonly folders?: readonly string[];
  /** The links in a directory often lead to files of packages, of which each node has its own version. */
  readonly skipsSystemTargets?: boolean;
}

/** Reads files for a copy. Each follows its directories, and a link follows its target. */
export async function packServiceFiles(
  config: Config,
  paths: readonly string[],
  { refused, listed = copiedPaths(config), folders = [], skipsSystemTargets }: PackOptions = {},
): Promise<ServiceFile[]> {
  const owners = new Map<string, Owners>();
  const view = new FileView(mountsOf(config));
  const files = new Map<string, ServiceFile>();
  const seen = new Set<string>();
  const addFolder = async (path: string) => {
    if (path === "/" || files.has(path)) return;
    await addFolder(dirname(path));
    files.set(path, await attributesOf(path, owners));
  };
  const add = async (named: string, isTarget: boolean) => {
    const path = join((await view.resolve(dirname(named))).path, basename(named));
    if (seen.has(path) || isTarget && !view.isMounted(path) && !exists(path)) return;
    if (isTarget && skipsSystemTargets && isSystemOrVolumeFile(path, config)) return;
    const refusal = view.isMounted(path)
      ? ON_MOUNT
      : whyKept(config, named, listed) ?? whyKept(config, path, listed) ??
        whyUnfit(Deno.lstatSync(path));
    // The link is still copied, and leads to the other node's own version.
    if (refusal !== null && isTarget) return;
    if (refusal !== null) throw new CommandError(`${named} is not copied: ${refusal}`, EXIT.usage);
    seen.add(path);
    const link = Deno.lstatSync(path).isSymlink ? Deno.readLinkSync(path) : undefined;
    if (link === undefined) requireTrusted(path);
    else await add(resolve(dirname(path), link), true);
    await addFolder(dirname(path));
    const content = link === undefined ? { base64: Deno.readFileSync(path).toBase64() } : { link };
    files.set(path, { ...await attributesOf(path, owners), ...content });
  };
  for (const path of paths) {
    await add(resolve(path), false).catch((error) => {
      const reason = error instanceof CommandError
        ? error
        : new CommandError(`${path} cannot be read: ${reasonOf(error)}`, EXIT.usage);
      if (refused === undefined) throw reason;
      refused(reason, path);
    });
  }
  for (const path of folders) await addFolder(path);
  return [...files.values()];
}

async function isDangling(link: string, mounts: readonly string[]): Promise<boolean> {
  const view = new FileView(mounts);
  const { path, info } = await view.resolve(link);
  return info === null && !view.isMounted(path);
}

function whyKept(
  { file, cluster, groups, volumes, paths }: Config,
  path: string,
  further: readonly string[],
): string | null {
  if (path === resolve(file) || path === resolve(cluster.keyFile)) {
    return 'it belongs to the cluster. Run "bascule apply" instead';
  }
  const disks = volumes.flatMap(({ replicas }) => replicas)
    .flatMap(({ disk, metaDisk }) => [disk, metaDisk]);
  if (isWithin(path, resolve(paths.state)) || disks.includes(path)) {
    return "it is part of the state or of a replica of one node, and would damage another node";
  }
  const listed = groups.flatMap(({ compare = [] }) => compare);
  if (isLocalFile(path, [...listed, ...further])) {
    return "each machine has its own. If it must be equal, list it in the key compare of its group";
  }
  const excepted = groups.flatMap(({ compareExcept = [] }) => compareExcept);
  return matcherOf(excepted.filter((entry) => /^\/[^*]/.test(entry)))(path)
    ? "the key compare_except specifies that it differs on purpose"
    : null;
}

function whyUnfit({ isFile, isSymlink, size }: Deno.FileInfo): string | null {
  if (!isFile && !isSymlink) return IRREGULAR;
  return size > MAX_BYTES ? `it is larger than ${MAX_BYTES >> 20} MiB. Use "scp -p"` : null;
}

type Owners = Pick<ServiceFile, "user" | "group">;

async function ownersOf(path: string, { uid, gid }: Deno.FileInfo): Promise<Owners> {
  const { outcome, stdout } = await runToEnd(["stat", "-c", "%U:%G", path], STAT_TIMEOUT_MS);
  if (outcome !== "succeeded") throw new Error("stat did not report the owner");
  const [user, group] = stdout.trim().split(":").map((it) => it === "UNKNOWN" ? undefined : it);
  return { user: user ?? uid!, group: group ?? gid! };
}

/** `known` saves a child process for each file. */
async function attributesOf(path: string, known: Map<string, Owners>): Promise<ServiceFile> {
  const info = Deno.lstatSync(path);
  const { mode, mtime, uid, gid, isDirectory, isSymlink } = info;
  const owners = known.get(`${uid}:${gid}`) ?? await ownersOf(path, info);
  known.set(`${uid}:${gid}`, owners);
  return {
    path,
    ...owners,
    mode: mode! & (isDirectory ? 0o3777 : 0o777),
    modified: Number(mtime),
    ...(!isSymlink && await packAttributes(path)),
  };
}
