/**
 * The protocol between the sender and a receiver of a copy: one line of JSON per order or reply.
 */

/** With the version of this exchange. What comes before it is the greeting of a login shell. */
const MARK = "bascule-copy-1 ";

/** A file on its way. */
export interface Parcel {
  readonly path: string;
  readonly kind: "configuration" | "key" | "script" | "tls" | "secret";
  readonly base64: string;
  readonly mode: number;
  /** Of its directory, where that has to be made. */
  readonly folderMode: number;
  /** `USER:GROUP` of a script, which may be run as somebody. */
  readonly owner?: string;
}

/** In this order. Whatever ends the exchange before `keep` leaves the node as it was. */
export type Order =
  /** Nothing secret goes to a machine before it has said that it is this node. */
  | { readonly type: "greet"; readonly node: string; readonly addresses: readonly string[] }
  | { readonly type: "stage"; readonly hash: string; readonly parcels: readonly Parcel[] }
  | { readonly type: "replace" | "keep" | "inspect" }
  /** What the node lacks to start a group as the new file has it. */
  | { readonly type: "lack"; readonly group: string }
  /** After the greeting, in place of the rest, and as often as it takes. `replaceKey` is final. */
  | { readonly type: "stageKey"; readonly parcel: Parcel }
  | { readonly type: "replaceKey" };

/** What there is to tell of an order that was carried out, or why it was not. */
export type Reply = { readonly lines: readonly string[] } | { readonly refused: string };

/** Without the end of the line. */
export function lineOf(message: Order | Reply): string {
  return MARK + JSON.stringify(message);
}

/** The whole messages of a stream. */
export async function* messagesIn<Message extends Order | Reply>(
  stream: ReadableStream<Uint8Array>,
): AsyncGenerator<Message, undefined> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const bytes of stream) {
    const lines = (rest + decoder.decode(bytes, { stream: true })).split("\n");
    rest = lines.pop()!;
    for (const line of lines) {
      if (line.includes(MARK)) yield JSON.parse(line.slice(line.indexOf(MARK) + MARK.length));
    }
  }
}

/** The next message; undefined: the stream has ended, or is silent for so many milliseconds. */
export async function nextWithin<Message>(
  patience: number,
  messages: AsyncGenerator<Message, undefined>,
): Promise<Message | undefined> {
  const silence = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => silence.resolve(undefined), patience);
  try {
    return (await Promise.race([messages.next(), silence.promise]))?.value;
  } finally {
    clearTimeout(timer);
  }
}
