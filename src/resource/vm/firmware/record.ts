/** The form in which firmware state is stored, and the choice between two versions of it. */
import { Buffer } from "node:buffer";
import { promisify } from "node:util";
import { gunzip, gzip } from "node:zlib";
import { ifMissing } from "./files.ts";
import type { Provenance } from "./lineage.ts";

/** The content of one file. */
export interface Content {
  readonly sha256: string;
  /** The compressed content in Base64. A UEFI variable store of up to 64 MiB is mostly padding. */
  readonly gzip: string;
}

/** The contents of a guest's files, by their paths. */
export type State = Readonly<Record<string, Content>>;

/** A node's stored record of a guest's firmware state. */
export interface Memory extends Provenance {
  /** The files as the node last saw them. */
  readonly state: State;
  /** The {@linkcode versionOf} the replicated state when the node last restored or wrote it. */
  readonly agreed?: string;
  /** The adoption from which the state descends. */
  readonly adoption?: string | undefined;
  /** A migration to the node has begun, so libvirt may have replaced the files with blank ones. */
  readonly isOverwritten?: boolean;
}

/** Returns a fingerprint for comparing states, made of the paths and digests of their files. */
export function versionOf(state: State): string {
  return Object.entries(state).map(([path, { sha256 }]) => `${sha256} ${path}`).sort().join("\n");
}

/** Returns the node's newest local state. A missing file is taken from the stored record. */
export function ownState(files: State, memory: Memory): State {
  return memory.isOverwritten ? memory.state : { ...memory.state, ...files };
}

/** The SHA-256 digest in hexadecimal, computed on another thread. */
export async function digestOf(bytes: Uint8Array<ArrayBuffer>): Promise<string> {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes)).toHex();
}

/** Reads these files. One that a power cut has left empty or full of zeroes counts as missing. */
export async function readState(paths: readonly string[]): Promise<State> {
  const state: Record<string, Content> = {};
  for (const path of paths) {
    const bytes = await readSteady(path);
    if (bytes === undefined || Buffer.alloc(bytes.length).equals(bytes)) continue;
    const packed = await promisify(gzip)(bytes);
    state[path] = { sha256: await digestOf(bytes), gzip: packed.toString("base64") };
  }
  return state;
}

/**
 * Reads a file twice, and rejects if the results differ. QEMU writes in place, so a single read
 * could combine two versions.
 */
async function readSteady(path: string): Promise<Uint8Array<ArrayBuffer> | undefined> {
  const read = () => Deno.readFile(path).catch(ifMissing);
  const [first, second] = [await read(), await read()];
  if (!first || !second || Buffer.compare(first, second) === 0) return second;
  throw new Error(`${path} keeps changing`);
}

/** The bytes of a file. Rejects if they are damaged, which the checksum of gzip reveals. */
export function bytesOf(content: Content): Promise<Uint8Array> {
  return promisify(gunzip)(Uint8Array.fromBase64(content.gzip));
}
