/**
 * Checks that all nodes have the same scripts and certificates, because a passive node with an
 * outdated script looks healthy until a failover. Each heartbeat carries a few digests in rotation,
 * which keeps heartbeats short. A difference is only reported and does not affect placement.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { resolve } from "node:path";
import type { Frame } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import {
  isSystemOrVolumeFile,
  MAX_BYTES,
  type NamedFile,
  referencedFiles,
} from "../../resource/host/named_files.ts";
import type { FileStatus, NodeStatus } from "../../status/types.ts";

/** The interval at which the files are read, in milliseconds. */
const INTERVAL = 5_000;
/** The maximum number of digests in one heartbeat. */
const DIGESTS_PER_HEARTBEAT = 3;
/**
 * The number of hex digits of SHA-256 that are compared. This detects mistakes, but not forgeries.
 */
const DIGITS = 12;
/**
 * The placeholder digest of a file that is not compared, because it is not text, belongs to the
 * operating system or is on a volume.
 */
const NOT_COMPARED = "";

/** Maps the digest of a file's path to the digest of its content. */
type Digests = Map<string, string>;

/** The digests of this node's files, and those that the other nodes have reported. */
export class FileDigests {
  readonly #node: string;
  readonly #config: () => Config;
  #files = new Map<string, NamedFile>();
  #own: Digests = new Map();
  readonly #heard = new Map<string, { readonly incarnation: number; readonly digests: Digests }>();
  #nextScan = -Infinity;
  #turn = 0;

  /** @param config returns the running configuration */
  constructor(node: string, config: () => Config) {
    this.#node = node;
    this.#config = config;
  }

  /** Adds the next few digests to an outgoing heartbeat. Other frames are returned unchanged. */
  withDigests(frame: Frame): Frame {
    if (frame.body.type !== "HEARTBEAT") return frame;
    if (performance.now() > this.#nextScan) void this.scan();
    if (this.#own.size === 0) return frame;
    if (this.#turn >= this.#own.size) this.#turn = 0;
    const files = Object.fromEntries(
      [...this.#own].slice(this.#turn, this.#turn += DIGESTS_PER_HEARTBEAT),
    );
    const body = { ...frame.body, files };
    return { ...frame, body };
  }

  /** Records the digests in an authenticated frame from another node. */
  hear({ node, incarnation, body }: Frame): void {
    if (body.type !== "HEARTBEAT") return;
    // Forget a peer's digests when it restarts, because it may now run a version that sends none.
    if (this.#heard.get(node)?.incarnation !== incarnation) {
      this.#heard.set(node, { incarnation, digests: new Map() });
    }
    const { files = {} } = body;
    for (const [key, digest] of Object.entries(files)) {
      if (this.#files.has(key)) this.#heard.get(node)!.digests.set(key, digest);
    }
  }

  /** Lists the files for which any digest is known. Offline nodes are omitted. */
  status(nodes: readonly Pick<NodeStatus, "name" | "state">[]): FileStatus[] {
    return [...this.#files].flatMap(([key, { path, nodes: needing }]) => {
      const known = nodes.flatMap(({ name, state }) => {
        const digest = (name === this.#node ? this.#own : this.#heard.get(name)?.digests)?.get(key);
        return digest && state !== "offline" && needing.includes(name) ? [[name, digest]] : [];
      });
      return known.length === 0 ? [] : [{ path, hashes: Object.fromEntries(known) }];
    });
  }

  /** Recomputes the digests of the local files. While a read hangs, no further scan is started. */
  async scan(): Promise<void> {
    this.#nextScan = Infinity;
    const config = this.#config();
    // Heartbeats may be unencrypted, so they must not contain anything derived from a key.
    const secret = config.volumes.flatMap(({ export: { tcp } }) =>
      !tcp?.tls ? [] : [resolve("psk" in tcp.tls ? tcp.tls.psk : tcp.tls.key)]
    );
    const named = referencedFiles(config).filter(({ path }) =>
      !secret.includes(path) && !isSystemOrVolumeFile(path, config)
    );
    this.#files = new Map(
      named.map((
        file,
      ) => [createHash("sha256").update(file.path).digest("hex").slice(0, DIGITS), file]),
    );
    const own: Digests = new Map();
    for (const [key, file] of this.#files) {
      if (file.nodes.includes(this.#node)) own.set(key, await digestOf(file, config));
    }
    this.#own = own;
    this.#nextScan = performance.now() + INTERVAL;
  }
}

async function digestOf({ path, kind }: NamedFile, config: Config): Promise<string> {
  try {
    if (isSystemOrVolumeFile(await Deno.realPath(path), config)) return NOT_COMPARED;
    const { isFile, size } = await Deno.stat(path);
    if (!isFile || size > MAX_BYTES) return NOT_COMPARED;
    const bytes = await Deno.readFile(path);
    // Only the presence of a secret is compared, because heartbeats may be unencrypted.
    if (kind === "secret") return "0".repeat(DIGITS);
    if (bytes.subarray(0, 1024).includes(0)) return NOT_COMPARED;
    return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes)).toHex().slice(0, DIGITS);
  } catch (error) {
    return error instanceof Deno.errors.NotFound ? "missing" : "unreadable";
  }
}
