/**
 * The protocol between the sender and a receiver of a copy: one line of JSON per request or reply.
 */

/**
 * The prefix of every message, which includes the protocol version. Any text before it is output of
 * the login shell.
 */
const MARK = "bascule-copy-1 ";

/** A file that is sent to a node, with its content and permissions. */
export interface FileTransfer {
  readonly path: string;
  readonly kind: "configuration" | "key" | "script" | "tls" | "secret";
  readonly base64: string;
  readonly mode: number;
  /** The mode of the file's directory, used if the directory has to be created. */
  readonly folderMode: number;
  /**
   * The `USER:GROUP` of a script. It is preserved because the script may run as a non-root user.
   */
  readonly owner?: string;
}

/**
 * The requests, in the order in which they are sent. If the session ends before `keep`, the node
 * restores its previous files.
 */
export type CopyRequest =
  /** No secret is sent until the machine has confirmed that it is this node. */
  | { readonly type: "greet"; readonly node: string; readonly addresses: readonly string[] }
  | { readonly type: "stage"; readonly hash: string; readonly parcels: readonly FileTransfer[] }
  | { readonly type: "replace" | "keep" | "inspect" }
  /** Asks which prerequisite the node is missing to start the group with the new configuration. */
  | { readonly type: "lack"; readonly group: string }
  /**
   * A key rotation sends only `stageKey` and `replaceKey` after the greeting, and may repeat them.
   * `replaceKey` cannot be undone.
   */
  | { readonly type: "stageKey"; readonly parcel: FileTransfer }
  | { readonly type: "replaceKey" };

/** The output of a successful request, or the reason why it was refused. */
export type Reply = { readonly lines: readonly string[] } | { readonly refused: string };

/** Encodes a message as one line, without the trailing newline. */
export function encodeMessage(message: CopyRequest | Reply): string {
  return MARK + JSON.stringify(message);
}

/** Yields each complete message in a stream. */
export async function* messagesIn<Message>(
  stream: ReadableStream<Uint8Array>,
  mark: string = MARK,
): AsyncGenerator<Message, undefined> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const bytes of stream) {
    const lines = (rest + decoder.decode(bytes, { stream: true })).split("\n");
    rest = lines.pop()!;
    for (const line of lines) {
      if (line.includes(mark)) yield JSON.parse(line.slice(line.indexOf(mark) + mark.length));
    }
  }
}

/** Returns the next message, or undefined if the stream ends or the timeout expires. */
export async function nextWithin<Message>(
  timeoutMs: number,
  messages: AsyncGenerator<Message, undefined>,
): Promise<Message | undefined> {
  const silence = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => silence.resolve(undefined), timeoutMs);
  try {
    return (await Promise.race([messages.next(), silence.promise]))?.value;
  } finally {
    clearTimeout(timer);
  }
}
