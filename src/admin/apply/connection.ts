/** The connection to the session on one node: a child process locally, and ssh otherwise. */
import { selfCommand } from "../../os/process/self.ts";
import { CommandError } from "../../base/exit.ts";
import { shellQuote } from "../../base/quote.ts";
import { currentAuthor } from "../../revisions/revision.ts";
import { resolved } from "../own_addresses.ts";
import { lastErrorLine, type SshOptions, startOn } from "../../os/process/ssh.ts";
import { Channel, Disconnected, logIn, NO_SUCH_COMMAND, type Protocol } from "../remote/channel.ts";
import { isStandalone } from "./host/programs.ts";
import { type Greeting, MARK, type Reply, type Request } from "./requests.ts";

/** A step can include mkfs, or a stop and a start of the agent with five minutes each. */
const PROTOCOL: Protocol = { mark: MARK, replyTimeoutMs: 900_000, explainEnd };
const PING_INTERVAL_MS = 10_000;

/** The `secure_path` of sudo on RHEL omits /usr/local/bin. */
const PATH = 'PATH="$PATH:/usr/local/bin:/usr/sbin:/sbin"';
const RUN_INSTALLED = `${PATH}; exec bascule config session`;
/**
 * Runs a temporary copy, so that a machine can be checked before anything is installed on it. An
 * empty program is tried first, because hardened systems mount /var/tmp with noexec.
 */
const RUN_UPLOADED = `${PATH}
[ "$(id -u)" = 0 ] || { echo "root privileges are required. Add --sudo" >&2; exit 1; }
[ "$(uname -m)" = "$0" ] || { echo "Install bascule for $(uname -m) on that node" >&2; exit 1; }
trap 'rm -rf "$folder"' EXIT
for parent in /var/tmp /var/lib /usr/local; do
  folder=$(mktemp -d $parent/bascule.XXXXXX) || continue
  : >"$folder/bascule" && chmod 700 "$folder/bascule" && "$folder/bascule" && break
  rm -r "$folder"
done
[ -d "$folder" ] && head -c "$1" >"$folder/bascule" && "$folder/bascule" config session`;

type Identity = Omit<Greeting, "action" | "origin">;

/** Its errors do not include the name of the node. */
export class Connection {
  /** The node's reply to the greeting. */
  level = 0;
  readonly #channel: Channel<Request, Reply>;
  #pings: ReturnType<typeof setInterval> | undefined;

  private constructor(child: Deno.ChildProcess) {
    this.#channel = new Channel(child, PROTOCOL);
  }

  /** The session is detached from the terminal, so that Ctrl-C does not end a step halfway. */
  static local(identity: Identity): Promise<Connection> {
    const [program, ...args] = [...selfCommand(), "config", "session"];
    const piped = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
    const env = { BASCULE_AUTHOR: currentAuthor() };
    const child = new Deno.Command(program!, { args, env, ...piped, detached: true }).spawn();
    return new Connection(child).#greet(identity, "local");
  }

  /**
   * Logs in to a node. With `uploads`, a node without bascule runs a copy of this program.
   *
   * @param otherFix ends the message about a failed login
   */
  static async remote(
    login: Identity,
    ssh: SshOptions,
    uploads: boolean,
    otherFix = `. If ${login.name} is down, add --without ${login.name}`,
  ): Promise<Connection> {
    const { addresses, bound = [] } = login;
    const identity = { ...login, addresses: await resolved([...addresses, ...bound]) };
    return await logIn(login, otherFix, async (host) => {
      if (login.upgrades) return await this.#upload(host, identity, ssh);
      try {
        const child = startSession(host, RUN_INSTALLED, [], ssh);
        return await new Connection(child).#greet(identity, "installed");
      } catch (error) {
        const isMissing = error instanceof Disconnected && error.code === NO_SUCH_COMMAND;
        if (!isMissing || !uploads) throw error;
        return await this.#upload(host, identity, ssh);
      }
    });
  }

  static async #upload(host: string, identity: Identity, ssh: SshOptions): Promise<Connection> {
    if (!isStandalone()) throw new CommandError("bascule was not found. Install it");
    using file = await Deno.open(Deno.execPath());
    const words = [Deno.build.arch, `${(await file.stat()).size}`];
    const child = startSession(host, RUN_UPLOADED, words, ssh);
    // If the transfer fails, the missing reply reports the reason.
    await file.readable.pipeTo(child.stdin, { preventClose: true }).catch(() => {});
    return await new Connection(child).#greet(identity, "uploaded");
  }

  /** Sends a request, and returns its result. */
  async ask(request: Request, show?: (progress: string) => void): Promise<unknown> {
    this.#channel.send(request);
    for (;;) {
      const { value, progress } = await this.#channel.receive();
      if (progress === undefined) return value;
      show?.(progress);
    }
  }

  /** Ends the session, which makes the node restore the files that were not kept. */
  async close(): Promise<void> {
    clearInterval(this.#pings);
    await this.#channel.close();
  }

  async #greet(identity: Identity, origin: Greeting["origin"]): Promise<Connection> {
    try {
      // The session speaks first, so that no request is mistaken for a part of the upload.
      await this.#channel.receive();
      this.level = Number(await this.ask({ action: "greet", ...identity, origin })) || 0;
    } catch (error) {
      await this.close();
      throw error;
    }
    this.#pings = setInterval(() => this.#channel.send({ action: "ping" }), PING_INTERVAL_MS);
    return this;
  }
}

/** A run that finds the node locked reads the author from the environment of the session. */
function startSession(
  host: string,
  script: string,
  words: readonly string[],
  ssh: SshOptions,
): Deno.ChildProcess {
  const named = `export BASCULE_AUTHOR=${shellQuote(currentAuthor())}; ${script}`;
  return startOn(host, ["sh", "-c", named, ...words], { ...ssh, outlivesTerminal: true });
}

async function explainEnd(
  { code, signal }: Deno.CommandStatus,
  stderr: Promise<string>,
): Promise<Disconnected> {
  if (signal !== null) return new Disconnected("the node does not respond", code);
  return new Disconnected(lastErrorLine(await stderr), code);
}
