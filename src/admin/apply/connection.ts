/** The connection to the session on one node: a child process locally, and ssh otherwise. */
import { selfCommand } from "../../os/process/self.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { resolved } from "../own_addresses.ts";
import { lastErrorLine, SSH_FAILED, type SshOptions, startOn } from "../../os/process/ssh.ts";
import { messagesIn, nextWithin } from "../remote/messages.ts";
import { isStandalone } from "./host/programs.ts";
import { type Greeting, MARK, type Reply, type Request } from "./requests.ts";

/** A step can include mkfs, or a stop and a start of the agent with five minutes each. */
const TIMEOUT_MS = { step: 900_000, end: 15_000 };
const PING_INTERVAL_MS = 10_000;
const NO_SUCH_COMMAND = 127;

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

/** The session has ended. */
export class Disconnected extends CommandError {
  constructor(message: string, readonly code: number) {
    super(message);
  }
}

type Identity = Omit<Greeting, "action" | "origin">;

/** Its errors do not include the name of the node. */
export class Connection {
  readonly #child: Deno.ChildProcess;
  readonly #requests: WritableStreamDefaultWriter<Uint8Array>;
  readonly #replies: AsyncGenerator<Reply, undefined>;
  readonly #stderr: Promise<string>;
  #pings: ReturnType<typeof setInterval> | undefined;

  private constructor(child: Deno.ChildProcess) {
    this.#child = child;
    this.#requests = child.stdin.getWriter();
    this.#replies = messagesIn<Reply>(child.stdout, MARK);
    this.#stderr = new Response(child.stderr).text();
  }

  /** The session is detached from the terminal, so that Ctrl-C does not end a step halfway. */
  static local(identity: Identity): Promise<Connection> {
    const [program, ...args] = [...selfCommand(), "config", "session"];
    const piped = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
    const child = new Deno.Command(program!, { args, ...piped, detached: true }).spawn();
    return new Connection(child).#greet(identity, "local");
  }

  /** Logs in to a node, trying first its name and then each of its addresses. */
  static async remote(login: Identity, ssh: SshOptions, uploads: boolean): Promise<Connection> {
    const { name, addresses, bound = [] } = login;
    const identity = { ...login, addresses: await resolved([...addresses, ...bound]) };
    const reasons: string[] = [];
    for (const host of [name, ...addresses]) {
      try {
        const child = startOn(host, ["sh", "-c", RUN_INSTALLED], ssh);
        return await new Connection(child).#greet(identity, "installed");
      } catch (error) {
        if (!(error instanceof Disconnected)) throw error;
        if (error.code === NO_SUCH_COMMAND && uploads) return this.#upload(host, identity, ssh);
        if (error.code !== SSH_FAILED) throw error;
        reasons.push(`\n  ${host}: ${error.message}`);
      }
    }
    throw new CommandError(
      `cannot log in with ssh. To install your ssh key, run "ssh-copy-id ${addresses[0] ?? name}"` +
        `. If ${name} is down, add --without ${name}${reasons.join("")}`,
    );
  }

  static async #upload(host: string, identity: Identity, ssh: SshOptions): Promise<Connection> {
    if (!isStandalone()) throw new CommandError("bascule was not found. Install it");
    using file = await Deno.open(Deno.execPath());
    const command = ["sh", "-c", RUN_UPLOADED, Deno.build.arch, `${(await file.stat()).size}`];
    const child = startOn(host, command, ssh);
    // If the transfer fails, the missing reply reports the reason.
    await file.readable.pipeTo(child.stdin, { preventClose: true }).catch(() => {});
    return await new Connection(child).#greet(identity, "uploaded");
  }

  /** Sends a request, and returns its result. */
  ask(request: Request): Promise<unknown> {
    this.#send(request);
    return this.#receive();
  }

  /** Ends the session, which makes the node restore the files that were not kept. */
  async close(): Promise<void> {
    clearInterval(this.#pings);
    this.#requests.close().catch(() => {});
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), TIMEOUT_MS.end);
    await this.#child.status;
    clearTimeout(timer);
  }

  async #greet(identity: Identity, origin: Greeting["origin"]): Promise<Connection> {
    try {
      // The session speaks first, so that no request is mistaken for a part of the upload.
      await this.#receive();
      await this.ask({ action: "greet", ...identity, origin });
    } catch (error) {
      await this.close();
      throw error;
    }
    this.#pings = setInterval(() => this.#send({ action: "ping" }), PING_INTERVAL_MS);
    return this;
  }

  #send(request: Request): void {
    const line = `${MARK}${JSON.stringify(request)}\n`;
    this.#requests.write(new TextEncoder().encode(line)).catch(() => {});
  }

  async #receive(): Promise<unknown> {
    const reply = await nextWithin(TIMEOUT_MS.step, this.#replies);
    if (reply !== undefined) {
      if ("refused" in reply) throw new CommandError(reply.refused);
      return reply.value;
    }
    await this.close();
    const { code, signal } = await this.#child.status;
    if (signal !== null) throw new Disconnected("the node does not respond", code);
    const tooOld = "the installed bascule is too old for this command. Upgrade it";
    throw new Disconnected(code === EXIT.usage ? tooOld : lastErrorLine(await this.#stderr), code);
  }
}
