/** The ssh connection to one node for the duration of a copy. */
import type { NodeConfig } from "../../config/types.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { addressesOf, boundAddressesOf, resolved } from "../own_addresses.ts";
import { lastErrorLine, SSH_FAILED, type SshOptions, startOn } from "../../os/process/ssh.ts";
import { type CopyRequest, encodeMessage, messagesIn, nextWithin, type Reply } from "./messages.ts";

/** How long to wait for a reply, and for ssh to exit. */
const TIMEOUT_MS = { reply: 60_000, end: 15_000 };
const NO_SUCH_COMMAND = 127;
/** Where the manual installs the executable. The `secure_path` of sudo on RHEL omits it. */
const INSTALLED = "/usr/local/bin/bascule";

/** A failure of ssh itself, as opposed to a failure of the remote command. */
class SshFailed extends CommandError {}

/** The login has worked, but sudo has not run the program. */
class SudoFailed extends CommandError {}

/**
 * A session with the receiver on one node. Its errors are {@link CommandError}s without the node's
 * name, which the caller adds.
 */
export class RemoteNode {
  readonly #child: Deno.ChildProcess;
  readonly #requests: WritableStreamDefaultWriter<Uint8Array>;
  readonly #replies: AsyncGenerator<Reply, undefined>;
  readonly #stderr: Promise<string>;

  private constructor(
    readonly name: string,
    readonly host: string,
    program: string,
    options: SshOptions,
  ) {
    this.#child = startOn(host, [program, "config", "receive"], options);
    this.#requests = this.#child.stdin.getWriter();
    this.#replies = messagesIn<Reply>(this.#child.stdout);
    this.#stderr = new Response(this.#child.stderr).text();
  }

  /** Logs in to the node, trying first its name and then each of its addresses. */
  static async connect(node: NodeConfig, options: SshOptions, otherFix = ""): Promise<RemoteNode> {
    const addresses = addressesOf(node);
    const own = await resolved([...addresses, ...boundAddressesOf(node)]);
    const reasons: string[] = [];
    const greet = async (host: string, program: string) => {
      const remote = new RemoteNode(node.name, host, program, options);
      try {
        await remote.ask({ type: "greet", node: node.name, addresses: own });
        return remote;
      } catch (error) {
        await remote.close();
        throw error;
      }
    };
    for (const host of [node.name, ...addresses]) {
      try {
        return await greet(host, "bascule").catch((error) => {
          if (!(error instanceof SudoFailed)) throw error;
          return greet(host, INSTALLED);
        });
      } catch (error) {
        if (!(error instanceof SshFailed)) throw error;
        reasons.push(`\n  ${host}: ${error.message}`);
      }
    }
    throw new CommandError(
      `cannot log in with ssh. To install your ssh key, run "ssh-copy-id ${
        addresses[0] ?? node.name
      }"` +
        otherFix + reasons.join(""),
    );
  }

  /** Sends a request, and returns the lines of the reply. */
  async ask(request: CopyRequest): Promise<readonly string[]> {
    // If the write fails or hangs, the missing reply reports it.
    this.#requests.write(new TextEncoder().encode(`${encodeMessage(request)}\n`)).catch(() => {});
    const reply = await nextWithin(TIMEOUT_MS.reply, this.#replies);
    if (reply === undefined) throw await this.#whySilent();
    if ("refused" in reply) throw new CommandError(reply.refused);
    if (reply.lines === undefined) {
      throw new CommandError("the installed bascule is too old for this command. Upgrade it");
    }
    return reply.lines;
  }

  /**
   * Ends the session, which makes the node undo all uncommitted changes. Returns false if it is not
   * certain that the node has done so.
   */
  async close(): Promise<boolean> {
    this.#requests.close().catch(() => {});
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), TIMEOUT_MS.end);
    const { success } = await this.#child.status;
    clearTimeout(timer);
    // This is not awaited, because a process that the login left behind may keep the stream open.
    this.#replies.return(undefined).catch(() => {});
    return success;
  }

  async #whySilent(): Promise<CommandError> {
    await this.close();
    const { code, signal } = await this.#child.status;
    if (signal !== null || code === EXIT.done) {
      return new CommandError(
        "the node does not respond. Check whether its disk hangs, then try again",
      );
    }
    if (code === NO_SUCH_COMMAND) {
      return new CommandError("bascule was not found on that node. Install it");
    }
    if (code === EXIT.usage) {
      return new CommandError(
        'the installed bascule is too old to receive files. Upgrade it, or copy the files with "scp -p"',
      );
    }
    const stderr = await this.#stderr;
    if (code === SSH_FAILED) return new SshFailed(lastErrorLine(stderr));
    return new (stderr.includes("sudo: ") ? SudoFailed : CommandError)(lastErrorLine(stderr));
  }
}
