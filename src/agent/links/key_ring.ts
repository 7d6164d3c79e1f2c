/**
 * The cluster's keys, reloaded whenever the key file changes. A key can therefore be rotated
 * without a restart, and the nodes need not change keys at the same moment. A message is
 * authenticated with the first key in the file that the recipient also has, according to the
 * recipient's heartbeats.
 *
 * A key that is removed from the file is revoked. The one exception is a node that is online and
 * still uses that key, because cutting it off could split the cluster. That node may use the key
 * until it switches to a different one or is unreachable for deadtime, and a warning is logged.
 *
 * @module
 */
import type { Frame, LogEvent } from "../../protocol/messages.ts";
import { checkKeyFile, type ClusterKeys } from "../../config/secrets/key_file.ts";
import { confinedDenial } from "../../config/secrets/witness_account.ts";
import { formatProblem } from "../../config/syntax/problem.ts";
import type { ClusterConfig } from "../../config/types.ts";
import { boottimeMs } from "../../os/clock.ts";
import { stampOf } from "../../os/disk/file_stamp.ts";
import { every } from "../../os/process/periodic.ts";
import type { RemovedKey } from "../../status/types.ts";
import { removedKeyText } from "../../status/removed_keys.ts";
import { FRAME_NONCE_BYTES, type OpenedFrame, openFrame, signFrame } from "../../wire/frame.ts";
import type { Rule } from "../../explanations/rules.ts";

/** The interval at which the key file is polled, in milliseconds. */
const INTERVAL = 1_000;
/** A refused node is reported for this many milliseconds after its last frame. */
const RECENT = 30_000;

/** Returns the datagram of a frame for one recipient. */
export type Signer = (node: string, encrypts: boolean) => Uint8Array;

/** The callbacks from the key ring to the agent. */
export interface KeyRingPorts {
  /** The name of this node. */
  readonly node: string;
  /** Called when the set of keys, or the key used to sign frames for a node, has changed. */
  changed(file: ClusterKeys): void;
  /** Writes an event to the process log and the event log. */
  note(level: LogEvent["level"], rule: Rule, text: string): void;
}

/**
 * The keys with which this node signs outgoing frames and opens (verifies) incoming ones.
 */
export class KeyRing {
  /** Why the present key file was refused. The next agent could not join the cluster with it. */
  fault: string | undefined;
  readonly #cluster: string;
  deadtime: number;
  readonly #path: string;
  readonly #ports: KeyRingPorts;
  readonly #now: () => number;
  readonly #stopPolling = every(INTERVAL, () => this.poll());
  /** The last valid content of the key file. */
  #file: ClusterKeys;
  /** The keys of the file, and removed ones that a node still uses. */
  #all: ReadonlyMap<number, Uint8Array>;
  /** Keys that were removed during this run. They only identify the node that is refused. */
  readonly #removed = new Map<number, Uint8Array>();
  /** The ids of the keys that each peer holds. The first is the key with which it signs. */
  readonly #held = new Map<string, readonly number[]>();
  /** The time at which the last frame from each node was accepted. */
  readonly #heardAt = new Map<string, number>();
  /** For each node, the removed key that it may still use. */
  readonly #tolerated = new Map<string, number>();
  /** For each node, the removed key that caused its last frame to be rejected. */
  readonly #refused = new Map<string, { readonly key: number; readonly at: number }>();
  /** Null at first, because the file may have changed since the starting agent read it. */
  #taken: string | null = null;
  #seen: string;

  /**
   * @param keys the content of the cluster's key file
   * @param now returns the monotonic time in milliseconds
   */
  constructor(cluster: ClusterConfig, keys: ClusterKeys, ports: KeyRingPorts, now = boottimeMs) {
    const path = cluster.keyFile;
    this.#cluster = cluster.name;
    this.deadtime = cluster.deadtime;
    this.#path = path;
    this.#ports = ports;
    this.#now = now;
    this.#file = keys;
    this.#all = keys.keys;
    this.#seen = stampOf(path);
  }

  /** The keys that a node may use, and the key with which frames for it are signed. */
  keysFor(node: string): ClusterKeys {
    const keys = this.#all.size === this.#file.keys.size
      ? this.#all
      : new Map([...this.#all].filter(([id]) => this.#admits(node, id)));
    const held = this.#held.get(node);
    const active = [...keys.keys()].find((id) => held?.includes(id)) ?? this.#file.active;
    return { active, keys };
  }

  /** Nodes that still use a removed key, or were recently refused for one. */
  removedKeys(): RemovedKey[] {
    const refused = [...this.#refused].filter(([, { at }]) => this.#now() - at < RECENT);
    return [
      ...[...this.#tolerated].map(([node, key]) => ({ node, key, refused: false })),
      ...refused.map(([node, { key }]) => ({ node, key, refused: true })),
    ];
  }

  /** The ids of the keys that each node last reported. `self` is the name of the local node. */
  holders(self: string): Record<string, number[]> {
    const others = [...this.#held].map(([node, ids]) => [node, [...new Set(ids)]]);
    return { ...Object.fromEntries(others), [self]: [...this.#all.keys()] };
  }

  /**
   * Returns a function that signs and encodes the frame for a recipient. Recipients with the same
   * keys share one datagram.
   *
   * @param readsOnlyPlain whether a node can neither decrypt nor decompress a frame
   */
  signer(frame: Frame, readsOnlyPlain = (_node: string) => false): Signer {
    const { body } = frame;
    const signed = new Map<string, Uint8Array>();
    return (node, encrypts) => {
      const { active: id, keys } = this.keysFor(node);
      const ids = [...keys.keys()];
      // A single key need not be listed, because the frame's signature identifies it.
      const tells = body.type === "HEARTBEAT" && ids.length > 1;
      const whole = tells ? { ...frame, body: { ...body, keys: ids } } : frame;
      const inflates = !readsOnlyPlain(node);
      const isEncrypted = encrypts && inflates;
      const variant = `${id} ${ids} ${inflates} ${isEncrypted}`;
      const datagram = signed.get(variant) ??
        signFrame(id, keys.get(id)!, this.#cluster, whole, inflates, isEncrypted ? nonce() : null);
      signed.set(variant, datagram);
      return datagram;
    };
  }

  /**
   * Authenticates a datagram, and returns its frame or the error. Returns null if it was signed
   * with a revoked key.
   */
  open(datagram: Uint8Array): OpenedFrame | null {
    this.#expire();
    const opened = openFrame(this.#all, this.#cluster, datagram);
    if (opened.error !== undefined) {
      const former = opened.error === "key" && openFrame(this.#removed, this.#cluster, datagram);
      if (former === false || former.error !== undefined) return opened;
      if (!this.#held.has(former.frame.node)) return opened;
      return this.#rejectRevoked(former.frame.node, former.keyId);
    }
    const { frame: { node, body }, keyId } = opened;
    if (!this.#admits(node, keyId)) return this.#rejectRevoked(node, keyId);
    this.#refused.delete(node);
    if (body.type === "HEARTBEAT") this.#heard(node, [keyId, ...body.keys ?? []]);
    if (this.#held.has(node)) this.#heardAt.set(node, this.#now());
    return opened;
  }

  #admits(node: string, id: number): boolean {
    return this.#file.keys.has(id) || this.#tolerated.get(node) === id;
  }

  #isOnline(node: string): boolean {
    return this.#now() - (this.#heardAt.get(node) ?? -Infinity) < this.deadtime;
  }

  /** Stops tolerating a removed key once the node that used it has gone offline. */
  #expire(): void {
    for (const node of this.#tolerated.keys()) {
      if (!this.#isOnline(node)) this.#change(() => void this.#tolerated.delete(node));
    }
  }

  #rejectRevoked(node: string, key: number): null {
    // A frame of a node that has changed its key may arrive late. Unknown senders are not recorded.
    if (this.#isOnline(node) || !this.#held.has(node)) return null;
    const at = this.#now();
    const isNews = at - (this.#refused.get(node)?.at ?? -Infinity) >= RECENT;
    this.#refused.set(node, { key, at });
    const text = removedKeyText({ node, key, refused: true });
    if (isNews) this.#ports.note("warning", "key-revoked", text);
    return null;
  }

  /** Reloads a changed key file once it has stayed the same for two polls. */
  poll(): void {
    this.#expire();
    const stamp = stampOf(this.#path);
    const settled = stamp === this.#seen;
    this.#seen = stamp;
    if (settled && stamp !== this.#taken) this.read();
  }

  /** Reloads the key file immediately. If it is invalid, the current keys are kept. */
  read(): void {
    this.#taken = this.#seen = stampOf(this.#path);
    this.fault = undefined;
    const check = checkKeyFile(this.#path);
    if (check.state !== "good") {
      const why = check.state === "bad"
        ? check.problems.map((problem) => formatProblem(this.#path, problem)).join("; ")
        : `${this.#path}: ${
          check.state === "absent" ? "does not exist" : confinedDenial() ?? check.why
        }`;
      return this.#refuse(why);
    }
    const other = [...this.#all.keys()].find((id) =>
      check.keys.keys.has(id) && !isEqual(check.keys.keys, this.#all, id)
    );
    if (other !== undefined) {
      return this.#refuse(
        `key ${other} in ${this.#path} differs from the key ${other} in use. If you ` +
          `corrected a wrong key, run "systemctl restart bascule" on ${this.#ports.node}. To ` +
          'rotate keys, restore the file and run "bascule config key --add", which gives the ' +
          "new key its own number",
      );
    }
    if (isSame(check.keys.keys, this.#file.keys)) return;
    const gone = [...this.#file.keys].filter(([id]) => !check.keys.keys.has(id));
    const text = `${this.#ports.node} reloaded its key file, which contains ` +
      `${listed([...check.keys.keys.keys()])}`;
    this.#ports.note("info", "keys-read", text);
    this.#change(() => {
      this.#file = check.keys;
      for (const [id, key] of gone) this.#remove(id, key);
    });
  }

  #remove(id: number, key: Uint8Array): void {
    this.#removed.set(id, key);
    for (const [node, [signedWith]] of this.#held) {
      if (signedWith !== id || !this.#isOnline(node)) continue;
      this.#tolerated.set(node, id);
      const text = removedKeyText({ node, key: id, refused: false });
      this.#ports.note("warning", "key-still-used", text);
    }
  }

  #refuse(why: string): void {
    this.fault = why;
    const text =
      `${this.#ports.node} did not reload its key file and keeps its current keys: ${why}`;
    this.#ports.note("warning", "keys-refused", text);
  }

  /** Forgets the keys held by nodes that are no longer in the configuration. */
  follow(nodes: readonly { readonly name: string }[]): void {
    this.#change(() => {
      for (const node of this.#held.keys()) {
        if (!nodes.some(({ name }) => name === node)) this.#held.delete(node);
      }
    });
  }

  /** Stops polling the key file. */
  close(): void {
    this.#stopPolling();
  }

  /** Records the keys that a peer holds. The first is the key with which it signs. */
  #heard(node: string, held: readonly number[]): void {
    if (this.#held.get(node)?.join() === held.join()) return;
    this.#change(() => void this.#held.set(node, held));
  }

  #change(change: () => void): void {
    const [before, nodes] = [this.#all, [...this.#held.keys()]];
    const signed = nodes.map((node) => this.keysFor(node).active);
    const tolerated = [...this.#tolerated].join();
    change();
    const { keys } = this.#file;
    for (const [node, id] of this.#tolerated) {
      if (keys.has(id) || this.#held.get(node)?.[0] !== id) this.#tolerated.delete(node);
    }
    const used = [...this.#tolerated.values()];
    this.#all = new Map([...keys, ...[...before].filter(([id]) => used.includes(id))]);
    const other = nodes.filter((node, index) => this.keysFor(node).active !== signed[index]);
    for (const node of other) {
      const { active } = this.keysFor(node);
      this.#ports.note(
        "info",
        "key-change",
        `${this.#ports.node} now uses key ${active} for messages to ${node}`,
      );
    }
    const isChanged = !isSame(before, this.#all) || tolerated !== [...this.#tolerated].join();
    if (other.length > 0 || isChanged) this.#ports.changed(this.#file);
  }
}

function nonce(): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(FRAME_NONCE_BYTES));
}

function isSame(one: ClusterKeys["keys"], other: ClusterKeys["keys"]): boolean {
  const ids = [...one.keys()];
  return ids.join() === [...other.keys()].join() && ids.every((id) => isEqual(one, other, id));
}

function isEqual(one: ClusterKeys["keys"], other: ClusterKeys["keys"], id: number): boolean {
  return one.get(id)?.toHex() === other.get(id)?.toHex();
}

function listed(ids: readonly number[]): string {
  return `key${ids.length === 1 ? "" : "s"} ${ids.join(", ")}`;
}
