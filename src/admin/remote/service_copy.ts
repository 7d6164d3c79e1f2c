/** The sending end of `bascule config copy`. */
import { basename, dirname, join, resolve } from "node:path";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Interactive } from "../../base/terminal.ts";
import { type ConfigSelection, localNode, openConfig } from "../../config/selection.ts";
import type { Config } from "../../config/types.ts";
import { reasonOf } from "../../os/disk/file_errors.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import type { SshOptions } from "../../os/process/ssh.ts";
import { copiedPaths } from "../../resource/comparison/copied.ts";
import { isLocalFile, matcherOf } from "../../resource/comparison/exclusions.ts";
import { FileView } from "../../resource/comparison/file_view.ts";
import { mountsOf } from "../../resource/comparison/subjects.ts";
import { MAX_BYTES } from "../../resource/host/named_files.ts";
import { onAll } from "./copy.ts";
import type { ServiceFile } from "./messages.ts";
import { requireTrusted } from "./named_files.ts";
import { RemoteNode } from "./remote_node.ts";
import { packAttributes } from "./service_attributes.ts";
import { exists } from "./service_files.ts";

const UNTOUCHED = "No file was changed";
const STAT_TIMEOUT_MS = 60_000;

interface Options extends ConfigSelection, SshOptions, Interactive {
  readonly files: readonly string[];
  readonly to: readonly string[];
  readonly yes: boolean | undefined;
}

/** Replaces no file until every node has stored all of them under temporary names. */
export async function runCopyFiles(options: Options): Promise<number> {
  const { terminal, to } = options;
  const config = openConfig(options);
  const self = localNode(config, options);
  const others = config.nodes.filter((node) => node !== self && !node.witness);
  if (others.length === 0) throw new CommandError("there is no other data node", EXIT.usage);
  const names = others.map(({ name }) => name);
  const wrong = to.find((name) => !names.includes(name));
  if (wrong !== undefined) {
    const text = `--to: ${wrong} is not another data node. Specify one of ${names.join(", ")}`;
    throw new CommandError(text, EXIT.usage);
  }
  const files = await packServiceFiles(config, options.files);
  const parcel = { files, mounts: mountsOf(config), configFile: resolve(config.file) };
  const type = "stageServiceFilesWithAttributes";
  for (const { path, link } of files) {
    if (link === undefined || !await isDangling(path, parcel.mounts)) continue;
    terminal.printError(`${path} is a link to ${link}, which does not exist on ${self.name}.`);
  }
  const remotes: RemoteNode[] = [];
  try {
    const targets = others.filter(({ name }) => to.length === 0 || to.includes(name));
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
      for (const line of lines) terminal.printLine(`${remote.name}: ${line}`);
    }, () => "Some files may have been replaced. Fix the problem, and run the command again");
    return EXIT.done;
  } finally {
    await Promise.all(remotes.map((remote) => remote.close()));
  }
}

interface PackOptions {
  /** Receives the reason why a file is left out. By default, that reason is thrown. */
  readonly refused?: (error: CommandError, path: string) => void;
  /** Files that count as listed in the key `compare`. */
  readonly listed?: readonly string[];
  /** Directories that are copied even if they are empty. */
  readonly folders?: readonly string[];
}

/** Reads files for a copy. Each follows its directories, and a link follows its target. */
export async function packServiceFiles(
  config: Config,
  paths: readonly string[],
  { refused, listed = copiedPaths(config), folders = [] }: PackOptions = {},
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
    const refusal = view.isMounted(path)
      ? "it is on the mount of a group"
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
  if (!isFile && !isSymlink) return "it is not a regular file. Specify each file";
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
