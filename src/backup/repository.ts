/** The client of a repository, which is a local directory or is behind a process such as ssh. */
import { NOTHING } from "../wire/link_messages.ts";
import { ENTRIES_MAX } from "../wire/shape.ts";
import type { Access, Listed, Verification } from "./folder.ts";
import { BackupError, Manifest, unpack } from "./manifest.ts";
import { Receiver } from "./receiver.ts";
import { encodeMessage, type Message, MessageReader } from "./stream.ts";

/** Carries requests to a receiver, which answers them in order. */
export interface Transport {
  /** Resolves to the reply. */
  exchange(request: Message): Promise<Message>;
  /** Ends the session. */
  close(): Promise<void>;
}

/** Uses a receiver in this process. */
export function localTransport(root: string): Transport {
  const receiver = new Receiver(root);
  let last: Promise<unknown> = Promise.resolve();
  return {
    exchange(request) {
      const reply = last.then(() => receiver.answer(request));
      last = reply;
      return reply;
    },
    close: () => last.then(() => receiver.close()),
  };
}

/** Uses a child that runs `bascule backup receive`. Requests do not wait for earlier replies. */
export function childTransport(child: Deno.ChildProcess): Transport {
  const [reader, writer] = [new MessageReader(child.stdout), child.stdin.getWriter()];
  const errors = new Response(child.stderr).text();
  let last: Promise<Message | null> = reader.skipGreeting().then(() => null);
  return {
    async exchange(request) {
      // The missing reply reports a failure, together with the child's own explanation.
      writer.write(encodeMessage(request)).catch(() => {});
      const reply = await (last = last.then(() => reader.next()));
      if (reply !== null) return reply;
      const why = (await errors).trim().split(/[\r\n]+/).at(-1);
      throw new BackupError(`the connection to the repository was closed${why ? `: ${why}` : ""}`);
    },
    async close() {
      await Promise.allSettled([writer.close(), reader.cancel(), errors, child.status]);
    },
  };
}

/** The backups of one volume. `folder.ts` describes the operations. */
export class Repository implements AsyncDisposable {
  readonly #transport: Transport;

  private constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Takes over the transport. */
  static async open(transport: Transport, volume: string, access: Access): Promise<Repository> {
    const repository = new Repository(transport);
    try {
      await repository.#call("OPEN", { volume, access });
      return repository;
    } catch (error) {
      await transport.close();
      throw error;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#transport.close();
  }

  /** All backups, the oldest first. */
  async list(): Promise<Listed[]> {
    return (await this.#call("LIST")).result as Listed[];
  }

  /** Rejects if the manifest is missing or damaged. */
  async manifest(id: number): Promise<Manifest> {
    const manifest = Manifest.decode((await this.#call("MANIFEST", id)).data);
    if (manifest === null) throw new BackupError(`the manifest of backup ${id} is damaged`);
    return manifest;
  }

  /** Those of the objects that the repository does not have. */
  async missing(sums: Iterable<string>): Promise<Set<string>> {
    const missing = new Set<string>();
    const batch: string[] = [];
    const ask = async () => {
      const { result } = await this.#call("MISSING", batch.splice(0));
      for (const sum of result as string[]) missing.add(sum);
    };
    for (const sum of sums) if (batch.push(sum) === ENTRIES_MAX) await ask();
    await ask();
    return missing;
  }

  /** The verified content of an object. */
  async get(sum: string): Promise<Uint8Array> {
    const data = await unpack(sum, (await this.#call("GET", sum)).data);
    if (data !== null) return data;
    throw new BackupError(
      `object ${sum} is damaged. "bascule backup verify" lists the affected backups`,
    );
  }

  /** Stores a compressed object. */
  async put(sum: string, packed: Uint8Array): Promise<void> {
    await this.#call("PUT", sum, packed);
  }

  /** Resolves to the id of the new backup. */
  async commit(manifest: Manifest): Promise<number> {
    return (await this.#call("COMMIT", null, manifest.encode())).result as number;
  }

  /** Keeps only the newest backups. */
  async prune(keep: number): Promise<void> {
    await this.#call("PRUNE", keep);
  }

  /** Reads all objects at the receiver. */
  async verify(): Promise<Verification> {
    return (await this.#call("VERIFY")).result as Verification;
  }

  async #call(type: string, argument: unknown = null, data: Uint8Array = NOTHING) {
    const reply = await this.#transport.exchange({ json: { type, argument }, data });
    const { result, error } = reply.json as { result?: unknown; error?: string };
    if (error !== undefined) throw new BackupError(error);
    return { result, data: reply.data };
  }
}
