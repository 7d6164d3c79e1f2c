/**
 * `bascule config receive`: the receiving end of a copy. It is started by ssh and hidden in the
 * help.
 */
import { errorMessage } from "../../base/errors.ts";
import { checkKeyFile, loadKeys, parseKeys } from "../../config/secrets/key_file.ts";
import { loadConfig } from "../../config/load.ts";
import { parseConfig } from "../../config/parse.ts";
import { formatProblem } from "../../config/syntax/problem.ts";
import { checkTlsFiles } from "../../config/secrets/tls_files.ts";
import type { Config, TlsConfig } from "../../config/types.ts";
import { textsOf } from "../../resource/host/host_check.ts";
import { testPrerequisites } from "../../resource/host/prerequisites.ts";
import { refuseOtherKey } from "../../backup/secrets.ts";
import { checkHost } from "../host_checks/check_host.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Terminal } from "../../base/terminal.ts";
import { reasonOf, statIfExists } from "../../os/disk/file_errors.ts";
import { hasOneOf } from "../own_addresses.ts";
import { type CopyRequest, type FileTransfer, MARK, type Reply } from "./messages.ts";
import { withOwnPaths } from "./own_paths.ts";
import { lockFolderOf, Replacement } from "./replacement.ts";
import { WITNESS_INSTANCES } from "../witness_instances.ts";
import { toInstance } from "./witness_instance.ts";
import { providersOf } from "../../resource/preflight.ts";
import { encodeMessage, messagesIn, nextWithin } from "./channel.ts";
import { ServiceFiles } from "./service_files.ts";
import { nextRevision, recordCopy } from "./record_copy.ts";

/**
 * A sender that is silent for this long is considered dead. This exceeds the time for which the
 * sender waits for its slowest node.
 */
const IDLE_TIMEOUT_MS = 300_000;

/** Exit code 0 means that either all files or none were replaced. Errors are sent as replies. */
export async function runReceive(terminal: Terminal): Promise<number> {
  const requests = messagesIn<CopyRequest>(Deno.stdin.readable, MARK);
  const reply = (message: Reply) => terminal.printLine(encodeMessage(MARK, message));
  const receiver = new Receiver();
  for (const signal of ["SIGHUP", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => {
      receiver.close();
      Deno.exit(EXIT.done);
    });
  }
  try {
    for (let request; (request = await nextWithin(IDLE_TIMEOUT_MS, requests)) !== undefined;) {
      reply({ lines: await receiver.handle(request) });
    }
  } catch (error) {
    reply({ refused: errorMessage(error) });
  } finally {
    receiver.close();
  }
  return EXIT.done;
}

class Receiver {
  readonly #files = new Replacement();
  readonly #serviceFiles = new ServiceFiles();
  #node = "";
  #config: Config | undefined;
  #lock: Deno.FsFile | undefined;

  async handle(request: CopyRequest): Promise<string[]> {
    switch (request.type) {
      case "greet":
        checkIdentity(request.node, request.addresses);
        this.#node = request.node;
        return [];
      case "stage":
        return this.#stage(toInstance(request.parcels), request.hash);
      case "replace":
        this.#files.replace();
        return [`${await nextRevision(this.#config!)}`];
      case "keep":
        this.#files.commit();
        await recordCopy(this.#config!, this.#node, request);
        return [];
      case "stageKey":
        this.#stageKey(toInstance([request.parcel])[0]!);
        return [];
      case "replaceKey":
        this.#files.replace();
        this.#files.commitWithoutBackup();
        return [];
      case "stageServiceFiles":
      case "stageServiceFilesWithAttributes":
        this.#lock ??= lockFolderOf(request.configFile);
        return await this.#serviceFiles.stage(request);
      case "replaceServiceFiles":
        return await this.#serviceFiles.replace();
      case "inspect":
        // The agent of an instance sees other files and directories than this process does.
        if (this.#config!.file.startsWith(`${WITNESS_INSTANCES}/`)) return [];
        return await this.#findings(this.#config!);
      case "lack": {
        const group = this.#config!.groups.find(({ name }) => name === request.group);
        const providers = providersOf(this.#config!.groups, request.group, this.#node);
        const lack = await testPrerequisites(group?.resources ?? [], this.#node, { providers });
        // The reply to "inspect" has reported a test without an answer, which refuses nothing.
        return lack?.outcome === "fault" ? [lack.text] : [];
      }
    }
  }

  close(): void {
    this.#files.undo();
    this.#serviceFiles.close();
    this.#lock?.close();
  }

  async #findings(config: Config): Promise<string[]> {
    const node = config.nodes.find(({ name }) => name === this.#node);
    return textsOf(await checkHost(config, node), "fault", "unknown");
  }

  #stageKey(parcel: FileTransfer): void {
    if (checkKeyFile(parcel.path).state === "absent") {
      throw new CommandError(
        `${parcel.path} does not exist. Run "bascule apply" to copy it`,
      );
    }
    loadKeys(parcel.path);
    this.#lock ??= lockFolderOf(parcel.path);
    checkKeys(parcel);
    this.#files.stage(parcel);
  }

  #stage(parcels: readonly FileTransfer[], hash: string): string[] {
    const sent = parcels.find(({ kind }) => kind === "configuration")!;
    this.#files.makeFolder(sent);
    this.#lock = lockFolderOf(sent.path);
    const { config, paths } = stageFiles(this.#files, this.#node, { parcels, hash });
    this.#config = config;
    return paths;
  }
}

/** Validates and stages the files. Returns the node's configuration, and the paths that differ. */
export function stageFiles(
  files: Replacement,
  node: string,
  { parcels, hash }: { readonly parcels: readonly FileTransfer[]; readonly hash: string },
): { config: Config; text: string; paths: string[] } {
  const sent = parcels.find(({ kind }) => kind === "configuration")!;
  files.makeFolder(sent);
  const text = textWithLocalPaths(sent);
  const config = checkedConfig(text, sent.path, hash);
  const own = { ...sent, base64: new TextEncoder().encode(text).toBase64() };
  const staged = new Map<string, string>();
  for (const parcel of parcels) {
    if (parcel.kind === "key") checkKeys(parcel);
    if (parcel.kind === "secret") refuseOtherKey(parcel.path, textIn(parcel));
    const draft = files.stage(parcel === sent ? own : parcel);
    if (draft !== undefined) staged.set(parcel.path, draft);
  }
  for (const { replicas, export: { tcp } } of config.volumes) {
    if (tcp?.tls && replicas.some((each) => each.node === node)) checkTls(tcp.tls, staged);
  }
  return { config, text, paths: [...staged.keys()] };
}

/** Throws unless this machine has the name or an address of the node. */
export function checkIdentity(node: string, addresses: readonly string[]): void {
  const short = (name: string) => name.toLowerCase().split(".")[0];
  if (short(node) === short(Deno.hostname()) || hasOneOf(addresses)) return;
  throw new CommandError(
    `ssh connected to ${Deno.hostname()}, which has neither the name nor an address of ${node}. ` +
      `Correct the links of ${node}, or set a HostName for "Host ${node}" in ~/.ssh/config. ` +
      `If that machine is ${node} behind NAT, change its host name, or set bind to its address`,
  );
}

function textIn({ base64 }: FileTransfer): string {
  return new TextDecoder().decode(Uint8Array.fromBase64(base64));
}

function textWithLocalPaths(sent: FileTransfer): string {
  if (!statIfExists(sent.path)?.isFile) return textIn(sent);
  let former: string;
  try {
    former = Deno.readTextFileSync(sent.path);
  } catch (error) {
    throw new CommandError(`${sent.path}: ${reasonOf(error)}. Log in as root, or add --sudo`);
  }
  const text = withOwnPaths(textIn(sent), former);
  if (text !== undefined) return text;
  throw new CommandError(
    `${sent.path} is not valid TOML, so its [paths] cannot be preserved. Fix the file on that node`,
  );
}

function checkedConfig(text: string, path: string, hash: string): Config {
  const { config, problems } = parseConfig(text, path);
  if (config?.hash !== hash) {
    const error = problems.find(({ severity }) => severity === "error");
    const why = error === undefined
      ? `${path} has a different hash on that node`
      : formatProblem(path, error);
    throw new CommandError(
      `${why}. If that node has a different version of bascule, upgrade first`,
    );
  }
  const { name, keyFile } = loadConfig(path).config?.cluster ?? config.cluster;
  // If the path of the key file is unchanged, `checkKeys` distinguishes a renamed cluster from a
  // different one.
  if (name === config.cluster.name || keyFile === config.cluster.keyFile) return config;
  throw new CommandError(
    `${path} belongs to cluster ${name}. If the machine has left that cluster, move the file away`,
  );
}

/**
 * Throws unless the old and new key files share a key and agree on every shared id. Agents need a
 * common key during the change, and refuse a different key under a known id.
 */
function checkKeys(parcel: FileTransfer): void {
  const former = checkKeyFile(parcel.path);
  if (former.state !== "good") return;
  const { keys } = former.keys;
  const common = [...parseKeys(textIn(parcel)).keys?.keys ?? []].filter(([id]) => keys.has(id));
  if (common.length > 0 && common.every(([id, key]) => key.toHex() === keys.get(id)!.toHex())) {
    return;
  }
  throw new CommandError(
    `${parcel.path} already exists with different keys, possibly from another cluster. If no agent ` +
      'uses that file, move it away. To change the cluster key, run "bascule config rotate-key"',
  );
}

/** Checks that the staged TLS files are valid in combination with the unchanged ones. */
function checkTls(tls: TlsConfig, staged: ReadonlyMap<string, string>): void {
  const drafts = Object.entries(tls).map(([key, path]) => [key, staged.get(path) ?? path]);
  const error = checkTlsFiles(Object.fromEntries(drafts), new Date()).find(({ severity }) =>
    severity === "error"
  );
  if (error === undefined) return;
  throw new CommandError(
    [...staged].reduce((text, [path, draft]) => text.split(draft).join(path), error.text),
  );
}
