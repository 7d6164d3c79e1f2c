/**
 * Replaces the cluster key on all nodes while the cluster keeps running.
 *
 * The new key is first added to every key file. The old keys are removed only after every agent
 * reports that it has the new key. Any two key files therefore share a key wherever the rotation is
 * interrupted, and the command can be run again. The key is sent over ssh, so that an attacker who
 * knows the old key cannot learn the new one.
 *
 * @module
 */
import { resolve } from "node:path";
import { askStatus } from "../api/client.ts";
import { runtimeDirectory } from "../api/runtime_directory.ts";
import { waitFor } from "../api/wait.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import type { Interactive } from "../base/terminal.ts";
import { keyFileTexts } from "../config/secrets/key_file.ts";
import { type ConfigSelection, openConfig } from "../config/selection.ts";
import { reasonOf } from "../os/disk/file_errors.ts";
import type { SshOptions } from "../os/process/ssh.ts";
import type { StatusDocument } from "../status/types.ts";
import { onAll } from "./remote/copy.ts";
import type { FileTransfer } from "./remote/messages.ts";
import { checkKey } from "./remote/named_files.ts";
import { RemoteNode } from "./remote/remote_node.ts";
import { lockFolderOf, Replacement } from "./remote/replacement.ts";

/** How long the agents may take to reload the key file. The time for their heartbeats is added. */
const RELOAD_TIMEOUT_MS = 30_000;
const POLL_INTERVAL_MS = 100;
const UNTOUCHED = "No key was changed";
const AGAIN =
  'The cluster keeps running, and the old key is still accepted. Fix the problem, then run "bascule config rotate-key" again';

/** Returns exit code 0 once every agent has the new key and no other. */
export async function runRotateKey(
  options: ConfigSelection & SshOptions & Interactive,
): Promise<number> {
  const config = openConfig(options);
  const path = resolve(config.cluster.keyFile);
  const directory = runtimeDirectory(options);
  const status = () => askStatus(directory);
  const before = await status();
  const refusal = whyNoRotation(before, config.nodes.map(({ name }) => name));
  if (refusal !== null) throw new CommandError(`${refusal}\n${UNTOUCHED}`);
  checkKey(path);
  const lock = lockFolderOf(path);
  const remotes: RemoteNode[] = [];
  try {
    const { id, beside, alone } = textsFor(path, before);
    const others = config.nodes.filter(({ name }) => name !== before.node);
    await onAll(
      others,
      async (node) => remotes.push(await RemoteNode.connect(node, options)),
      () => UNTOUCHED,
    );
    const timeoutMs = RELOAD_TIMEOUT_MS + 2 * config.cluster.deadtime;
    await putOnAll(remotes, path, beside, UNTOUCHED);
    await waitForKeys(
      status,
      timeoutMs,
      (held) => held.includes(id),
      `has not loaded key ${id}. Check "bascule events" on that node`,
    );
    options.terminal.printLine(
      `Key ${id} is in use on ${before.nodes.map(({ name }) => name).join(", ")}`,
    );
    await putOnAll(remotes, path, alone, AGAIN);
    await waitForKeys(
      status,
      timeoutMs,
      (held) => held.every((each) => each === id),
      'still accepts an old key. Run "bascule status" on that node to check that it can reach every node',
    );
    options.terminal.printLine(
      `The old keys are no longer accepted. Update your backup of ${path}`,
    );
    return EXIT.done;
  } finally {
    await Promise.all(remotes.map((remote) => remote.close()));
    lock.close();
  }
}

/**
 * Returns the reason why a rotation could lock a node out, or null if it is safe. `named` lists the
 * nodes in the configuration file.
 */
export function whyNoRotation(
  { nodes }: StatusDocument,
  named: readonly string[],
): string | null {
  if (nodes.map(({ name }) => name).sort().join() !== named.toSorted().join()) {
    return 'the configuration file lists different nodes from the running configuration. Run "bascule apply" first';
  }
  const away = nodes.find(({ state }) => state === "offline");
  if (away === undefined) return null;
  return `${away.name} is offline and would be locked out. Start its agent, or remove it from the configuration`;
}

function textsFor(path: string, { keys = {} }: StatusDocument): ReturnType<typeof keyFileTexts> {
  try {
    return keyFileTexts(path, Object.values(keys).flat());
  } catch (error) {
    throw new CommandError(reasonOf(error), EXIT.usage);
  }
}

/**
 * Replaces the key file on all nodes. If a node cannot stage it, `otherwise` is appended to the
 * error to describe the state of the cluster.
 */
async function putOnAll(
  remotes: readonly RemoteNode[],
  path: string,
  text: string,
  otherwise: string,
): Promise<void> {
  const base64 = new TextEncoder().encode(text).toBase64();
  const parcel: FileTransfer = { path, kind: "key", base64, mode: 0o600, folderMode: 0o755 };
  const here = new Replacement();
  try {
    here.stage(parcel);
    await onAll(remotes, (remote) => remote.ask({ type: "stageKey", parcel }), () => otherwise);
    here.replace();
    here.commitWithoutBackup();
    await onAll(remotes, (remote) => remote.ask({ type: "replaceKey" }), () => AGAIN);
  } finally {
    here.undo();
  }
}

/**
 * Waits until the key ids of every agent satisfy `passes`. After the timeout, it throws an error
 * with `complaint` for each agent that does not.
 */
export async function waitForKeys(
  status: () => Promise<StatusDocument>,
  timeoutMs: number,
  passes: (held: readonly number[]) => boolean,
  complaint: string,
): Promise<void> {
  await waitFor(POLL_INTERVAL_MS, async (waited) => {
    const complaints = await status().then(
      ({ nodes, keys = {} }) =>
        nodes.filter(({ name }) => !Object.hasOwn(keys, name) || !passes(keys[name]!))
          .map(({ name }) => `${name}: the agent ${complaint}`),
      // Keep polling after an error, because the local agent may be restarting.
      (error) => [reasonOf(error)],
    );
    if (complaints.length === 0) return true;
    if (waited > timeoutMs) throw new CommandError([...complaints, AGAIN].join("\n"));
    return undefined;
  });
}
