/** Answers the requests of a backup command. No request reaches a file outside of the root. */
import { encode, NOTHING } from "../wire/link_messages.ts";
import { count, list, object, oneOf, type Shape, ShapeError, text } from "../wire/shape.ts";
import { type Access, Folder } from "./folder.ts";
import { BackupError } from "./manifest.ts";
import { encodeMessage, GREETING, type Message, MessageReader } from "./stream.ts";

const matching = (pattern: RegExp): Shape<string> => (value, path) => {
  if (typeof value === "string" && pattern.test(value)) return value;
  throw new ShapeError(`${path} is not valid`);
};
const sum = matching(/^[0-9a-f]{64}$/);
const opening = object({
  volume: matching(/^\w[\w.-]*$/),
  access: oneOf("list", "read", "repair", "write"),
}, "drop");
const request = object({ type: text(1, 32), argument: (value: unknown) => value }, "drop");

/** One session. */
export class Receiver {
  readonly #root: string;
  #folder: Folder | null = null;
  #access: Access = "list";

  constructor(root: string) {
    this.#root = root;
  }

  /** Resolves to a reply with a `result`, with data or with an `error`. One call at a time. */
  async answer({ json, data }: Message): Promise<Message> {
    try {
      const { type, argument } = request(json, "request");
      const result = await this.#perform(type, argument, data);
      return result instanceof Uint8Array
        ? { json: {}, data: result }
        : { json: { result }, data: NOTHING };
    } catch (error) {
      return { json: { error: (error as Error).message }, data: NOTHING };
    }
  }

  /** Releases the repository. */
  close(): void {
    this.#folder?.close();
    this.#folder = null;
  }

  #perform(type: string, argument: unknown, data: Uint8Array): unknown {
    const folder = this.#folder;
    if (type === "OPEN" && folder === null) {
      const { volume, access } = opening(argument, "OPEN");
      this.#folder = new Folder(this.#root, volume, access);
      this.#access = access;
      return null;
    }
    if (folder === null) throw new BackupError("the first request must be OPEN");
    if (type === "LIST") return folder.list();
    if (type === "MANIFEST") return folder.manifest(count(argument, "id"));
    if (type === "MISSING") return list(sum)(argument, "sums").filter((each) => !folder.has(each));
    if (type === "GET") return folder.get(sum(argument, "sum"));
    const mayWrite = this.#access === "write";
    if (type === "VERIFY" && (mayWrite || this.#access === "repair")) return folder.verify();
    if (type === "PUT" && mayWrite) return folder.put(sum(argument, "sum"), data);
    if (type === "COMMIT" && mayWrite) return folder.commit(data);
    if (type === "PRUNE" && mayWrite) return folder.prune(Math.max(1, count(argument, "keep")));
    throw new BackupError(`the request ${type} is not supported in this session`);
  }
}

/** Serves one session until its input ends. */
export async function receive(
  root: string,
  input: ReadableStream<Uint8Array>,
  output: WritableStream<Uint8Array>,
): Promise<void> {
  const [receiver, reader, writer] = [
    new Receiver(root),
    new MessageReader(input),
    output.getWriter(),
  ];
  try {
    await writer.write(encode(GREETING));
    for (let message = await reader.next(); message !== null; message = await reader.next()) {
      await writer.write(encodeMessage(await receiver.answer(message)));
    }
  } finally {
    receiver.close();
  }
}
