/** The ssh connection to one node for the duration of a copy. */
import type { NodeConfig } from "../../config/types.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { addressesOf, boundAddressesOf, resolved } from "../own_addresses.ts";
import { lastErrorLine, SSH_FAILED, type SshOptions, startOn } from "../../os/process/ssh.ts";
import { Channel, Disconnected, logIn, NO_SUCH_COMMAND, type Protocol } from "./channel.ts";
import { type CopyRequest, MARK, type Reply } from "./messages.ts";

const PROTOCOL: Protocol = { mark: MARK, replyTimeoutMs: 60_000, explainEnd };
/**
 * Where the manual installs the executable. The `secure_path` of sudo on RHEL omits it. A shell
 * cannot search for the program, because sudo may permit only `bascule config receive`.
 */
const INSTALLED = "/usr/local/bin/bascule";

/** The login has worked, but sudo has not run the program. */
class SudoFailed extends CommandError {}

/**
 * A session with the receiver on one node. Its errors are {@link CommandError}s without the node's
 * name, which the caller adds.
 */
export class RemoteNode {
  readonly #channel: Channel<CopyRequest, Reply>;

  private constructor(
    readonly name: string,
    readonly host: string,
    program: string,
    options: SshOptions,
  ) {
    this.#channel = new Channel(startOn(host, [program, "config", "receive"], options), PROTOCOL);
  }

  /** Logs in, and makes sure that the machine is this node. */
  static async connect(node: NodeConfig, options: SshOptions, otherFix = ""): Promise<RemoteNode> {
    const addresses = addressesOf(node);
    const own = await resolved([...addresses, ...boundAddressesOf(node)]);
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
    return await logIn(
      { name: node.name, addresses },
      otherFix,
      (host) =>
        greet(host, "bascule").catch((error) => {
          if (!(error instanceof SudoFailed)) throw error;
          return greet(host, INSTALLED);
        }),
    );
  }

  /** Sends a request, and returns the lines of the reply. */
  async ask(request: CopyRequest): Promise<readonly string[]> {
    this.#channel.send(request);
    const reply = await this.#channel.receive();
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
    return (await this.#channel.close()).success;
  }
}

async function explainEnd(
  { code, signal }: Deno.CommandStatus,
  messages: Promise<string>,
): Promise<CommandError> {
  if (signal !== null || code === EXIT.done) {
    return new CommandError(
      "the node does not respond. Check whether its disk hangs, then try again",
    );
  }
  if (code === NO_SUCH_COMMAND) {
    return new CommandError("bascule was not found on that node. Install it");
  }
  const stderr = await messages;
  if (code === SSH_FAILED) return new Disconnected(lastErrorLine(stderr), code);
  return new (stderr.includes("sudo: ") ? SudoFailed : CommandError)(lastErrorLine(stderr));
}
