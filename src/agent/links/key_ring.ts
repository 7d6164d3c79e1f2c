/**
 * The cluster's keys, as the key file has them now: a new key needs no restart and no moment at which all
 * nodes must change at once.
 *
 * What goes to a node is sealed with the first key of the file that it holds as well, by its own heartbeats.
 * A key that is gone from the file is kept while some node seals with it.
 *
 * @module
 */
import type { Frame, Note } from "../../cluster/protocol/messages.ts";
import { checkKeyFile, type ClusterKeys } from "../../config/key_file.ts";
import { formatProblem } from "../../config/problem.ts";
import type { ClusterConfig } from "../../config/types.ts";
import { stampOf } from "../../os/file_stamp.ts";
import { type OpenedFrame, openFrame, sealFrame } from "../../wire/frame.ts";
import type { Rule } from "../../journal/rules.ts";

/** How often the file is looked at, milliseconds. */
const INTERVAL = 1_000;

/** What the ring tells the agent. */
export interface KeyRingPorts {
  /** Other keys are there, or another one seals for a node. */
  changed(): void;
  /** One line for the log and the journal. */
  note(level: Note["level"], rule: Rule, text: string): void;
}

/** The keys that this node seals and opens frames with. */
export class KeyRing {
  readonly #cluster: string;
  readonly #path: string;
  readonly #ports: KeyRingPorts;
  readonly #timer = setInterval(() => this.look(), INTERVAL);
  /** What the file held when it was good. */
  #file: ClusterKeys;
  #all: ReadonlyMap<number, Uint8Array>;
  /** Ids of the keys that other nodes hold; the one that they seal with is first. */
  readonly #held = new Map<string, readonly number[]>();
  #taken: string;
  #seen: string;

  /** @param keys what the cluster's key file holds */
  constructor(cluster: ClusterConfig, keys: ClusterKeys, ports: KeyRingPorts) {
    const path = cluster.keyFile;
    this.#cluster = cluster.name;
    this.#path = path;
    this.#ports = ports;
    this.#file = keys;
    this.#all = keys.keys;
    this.#taken = this.#seen = stampOf(path);
  }

  /** All keys that open, and the one that seals for a node. */
  keysFor(node: string): ClusterKeys {
    const held = this.#held.get(node);
    const active = [...this.#all.keys()].find((id) => held?.includes(id)) ?? this.#file.active;
    return { active, keys: this.#all };
  }

  /** By node: ids of the keys that it holds, as it has last said. `self`: the name of this one. */
  holders(self: string): Record<string, number[]> {
    const others = [...this.#held].map(([node, ids]) => [node, [...new Set(ids)]]);
    return { ...Object.fromEntries(others), [self]: [...this.#all.keys()] };
  }

  /** The datagram of a frame for any node. Those whose key is the same share one. */
  sealer(frame: Frame): (node: string) => Uint8Array {
    const { body } = frame;
    // A single key is known by what it seals.
    const tells = body.type === "HEARTBEAT" && this.#all.size > 1;
    const whole = tells ? { ...frame, body: { ...body, keys: [...this.#all.keys()] } } : frame;
    const sealed = new Map<number, Uint8Array>();
    return (node) => {
      const { active: id, keys } = this.keysFor(node);
      const datagram = sealed.get(id) ?? sealFrame(id, keys.get(id)!, this.#cluster, whole);
      sealed.set(id, datagram);
      return datagram;
    };
  }

  /** The frame in a datagram, or why there is none. */
  open(datagram: Uint8Array): OpenedFrame {
    const opened = openFrame(this.#all, this.#cluster, datagram);
    if (opened.error === undefined && opened.frame.body.type === "HEARTBEAT") {
      this.#heard(opened.frame.node, [opened.keyId, ...opened.frame.body.keys ?? []]);
    }
    return opened;
  }

  /** Takes a file that has changed, once it is written to no more. */
  look(): void {
    const stamp = stampOf(this.#path);
    const settled = stamp === this.#seen;
    this.#seen = stamp;
    if (settled && stamp !== this.#taken) this.read();
  }

  /** Reads the file now. One that is not good changes nothing. */
  read(): void {
    this.#taken = this.#seen = stampOf(this.#path);
    const check = checkKeyFile(this.#path);
    if (check.state !== "good") {
      const why = check.state === "bad"
        ? check.problems.map((problem) => formatProblem(this.#path, problem)).join("; ")
        : `${this.#path}: ${check.state === "absent" ? "does not exist" : check.why}`;
      return this.#refuse(why);
    }
    const other = [...this.#all.keys()].find((id) =>
      check.keys.keys.has(id) && !isEqual(check.keys.keys, this.#all, id)
    );
    if (other !== undefined) {
      const mend = "give a new key a number of its own, as bascule config key --add does";
      return this.#refuse(`${this.#path}: key ${other} is not the one that is in use; ${mend}`);
    }
    if (isSame(check.keys.keys, this.#file.keys)) return;
    this.#change(() => {
      this.#file = check.keys;
    });
    const kept = [...this.#all.keys()].filter((id) => !check.keys.keys.has(id));
    const text = `the key file has changed: it holds ${listed([...check.keys.keys.keys()])}` +
      (kept.length === 0 ? "" : `; ${listed(kept)} goes on until no node uses it`);
    this.#ports.note("info", "keys-read", text);
  }

  #refuse(why: string): void {
    this.#ports.note("warning", "keys-refused", `the keys of before go on: ${why}`);
  }

  /** Nodes that are no longer in the configuration need no key. */
  follow(nodes: readonly { readonly name: string }[]): void {
    this.#change(() => {
      for (const node of this.#held.keys()) {
        if (!nodes.some(({ name }) => name === node)) this.#held.delete(node);
      }
    });
  }

  /** Stops looking. */
  close(): void {
    clearInterval(this.#timer);
  }

  /** The first of the keys is the one that the node seals with. */
  #heard(node: string, held: readonly number[]): void {
    if (this.#held.get(node)?.join() === held.join()) return;
    this.#change(() => void this.#held.set(node, held));
  }

  #change(change: () => void): void {
    const [before, nodes] = [this.#all, [...this.#held.keys()]];
    const sealed = nodes.map((node) => this.keysFor(node).active);
    change();
    const { keys } = this.#file;
    const used = new Set([...this.#held.values()].map(([sealedWith]) => sealedWith));
    const kept = [...this.#all].filter(([id]) => !keys.has(id) && used.has(id));
    this.#all = new Map([...keys, ...kept]);
    const other = nodes.filter((node, index) => this.keysFor(node).active !== sealed[index]);
    for (const node of other) {
      const { active } = this.keysFor(node);
      this.#ports.note(
        "info",
        "key-change",
        `key ${active} seals what goes to ${node} from now on`,
      );
    }
    if (other.length > 0 || !isSame(before, this.#all)) this.#ports.changed();
  }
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
