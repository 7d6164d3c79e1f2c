/**
 * The transport of the sessions on other nodes: the login, the framing and the end. A message is one
 * line of JSON after a mark that names the protocol. Any other text is output of the login shell.
 */
import { CommandError, EXIT } from "../../base/exit.ts";
import { sanitizeLogLine } from "../../base/log_line.ts";
import { SSH_FAILED } from "../../os/process/ssh.ts";

/** How long ssh may take to exit. */
const END_TIMEOUT_MS = 15_000;
/** The exit code of a shell that has not found the program. */
export const NO_SUCH_COMMAND = 127;
/** The exit codes of bascule, sudo, the shell and ssh, which explain themselves on standard error. */
const KNOWN_CODES = [...Object.values(EXIT), NO_SUCH_COMMAND - 1, NO_SUCH_COMMAND, SSH_FAILED];

/** The session has ended with this exit code. */
export class Disconnected extends CommandError {
  constructor(message: string, readonly code: number) {
    super(message);
  }
}

/** What distinguishes one kind of session from another. */
export interface Protocol {
  readonly mark: string;
  readonly replyTimeoutMs: number;
  /** Explains why a reply is missing, after the process has ended. */
  explainEnd(status: Deno.CommandStatus, stderr: Promise<string>): Promise<CommandError>;
}

type Refusal = { readonly refused: string };

/** The requesting end of a session. Its errors do not include the name of the node. */
export class Channel<Request, Reply extends object> {
  readonly #child: Deno.ChildProcess;
  readonly #protocol: Protocol;
  readonly #requests: WritableStreamDefaultWriter<Uint8Array>;
  readonly #replies: AsyncGenerator<Reply | Refusal, undefined>;
  readonly #stderr: Promise<string>;
  /** The last line that the login has printed, until the first reply. */
  #banner: string | null = "";

  constructor(child: Deno.ChildProcess, protocol: Protocol) {
    this.#child = child;
    this.#protocol = protocol;
    this.#requests = child.stdin.getWriter();
    this.#replies = messagesIn(child.stdout, protocol.mark, (line) => {
      if (this.#banner !== null && line.trim() !== "") this.#banner = line.trim();
    });
    this.#stderr = new Response(child.stderr).text();
  }

  /** If the write fails or hangs, the missing reply reports it. */
  send(request: Request): void {
    const line = `${encodeMessage(this.#protocol.mark, request)}\n`;
    this.#requests.write(new TextEncoder().encode(line)).catch(() => {});
  }

  /** Returns the next reply. Throws if the node refuses the request, or does not reply. */
  async receive(): Promise<Exclude<Reply, Refusal>> {
    const reply = await nextWithin(this.#protocol.replyTimeoutMs, this.#replies);
    if (reply === undefined) throw await this.#explainEnd(await this.close());
    this.#banner = null;
    if ("refused" in reply) throw new CommandError(reply.refused);
    return reply as Exclude<Reply, Refusal>;
  }

  /** A cloud image replaces root's command with one that prints the name of the right account. */
  async #explainEnd(status: Deno.CommandStatus): Promise<CommandError> {
    const hasOwnMeaning = status.signal !== null || KNOWN_CODES.includes(status.code);
    if (!this.#banner || hasOwnMeaning) {
      return await this.#protocol.explainEnd(status, this.#stderr);
    }
    return new CommandError(
      `the login ended without running bascule, and printed: ${sanitizeLogLine(this.#banner)}\n` +
        "If the node does not let root log in, set another User for it in ~/.ssh/config, and add --sudo",
    );
  }

  /** Ends the session, and kills a process that does not exit. */
  async close(): Promise<Deno.CommandStatus> {
    this.#requests.close().catch(() => {});
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), END_TIMEOUT_MS);
    const status = await this.#child.status;
    clearTimeout(timer);
    // This is not awaited, because a process that the login left behind may keep the stream open.
    this.#replies.return(undefined).catch(() => {});
    return status;
  }
}

/**
 * Opens a session on a node, trying first its name and then each of its addresses. `otherFix` is
 * appended to the advice if ssh fails for all of them.
 */
export async function logIn<Session>(
  { name, addresses }: { readonly name: string; readonly addresses: readonly string[] },
  otherFix: string,
  open: (host: string) => Promise<Session>,
): Promise<Session> {
  const reasons: string[] = [];
  for (const host of [name, ...addresses]) {
    try {
      return await open(host);
    } catch (error) {
      if (!(error instanceof Disconnected) || error.code !== SSH_FAILED) throw error;
      reasons.push(`\n  ${host}: ${error.message}`);
    }
  }
  throw new CommandError(
    `cannot log in with ssh. To install your ssh key, run "ssh-copy-id ${addresses[0] ?? name}"` +
      otherFix + reasons.join(""),
  );
}

/** Encodes a message as one line, without the trailing newline. */
export function encodeMessage(mark: string, message: unknown): string {
  return mark + JSON.stringify(message);
}

/** Yields each complete message in a stream. */
export async function* messagesIn<Message>(
  stream: ReadableStream<Uint8Array>,
  mark: string,
  onOtherLine: (line: string) => void = () => {},
): AsyncGenerator<Message, undefined> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const bytes of stream) {
    const lines = (rest + decoder.decode(bytes, { stream: true })).split("\n");
    rest = lines.pop()!;
    for (const line of lines) {
      if (line.includes(mark)) yield JSON.parse(line.slice(line.indexOf(mark) + mark.length));
      else onOtherLine(line);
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
