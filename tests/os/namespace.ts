/**
 * Two network namespaces for tests, connected by a virtual cable. All names are unique, and
 * everything is removed afterwards.
 *
 * @module
 */
import { fromFileUrl } from "./paths.ts";
import type { Command } from "./namespace_agent.ts";
import { whyNot } from "../needs.ts";

async function ip(...args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command("ip", { args }).output();
  if (!success) throw new Error(`ip ${args.join(" ")}: ${new TextDecoder().decode(stderr)}`);
  return new TextDecoder().decode(stdout);
}

/** Why a test with network namespaces and these programs cannot run, or undefined if it can. */
export function namespacesMissing(programs: readonly string[] = []): string | undefined {
  return whyNot(["root", "ip", "unshare", ...programs], [
    "unshare --net true",
    "the privilege to create network namespaces",
  ]);
}

/** A network namespace that holds one end of the veth pair. */
export class Side {
  readonly namespace: string;
  readonly cable: string;
  #child: Deno.ChildProcess | undefined;
  #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  #writer: WritableStreamDefaultWriter<Uint8Array> | undefined;
  #text = "";

  constructor(namespace: string, cable: string) {
    this.namespace = namespace;
    this.cable = cable;
  }

  /** Runs `ip` in the namespace. */
  ip(...args: string[]): Promise<string> {
    return ip("-n", this.namespace, ...args);
  }

  /**
   * Sends a command to the test process in the namespace, and returns its result or throws its
   * error.
   */
  async run<T>(command: Command): Promise<T> {
    if (this.#child === undefined) {
      const agent = fromFileUrl("namespace_agent.ts");
      const config = fromFileUrl("../../deno.json");
      this.#child = new Deno.Command("ip", {
        args: ["netns", "exec", this.namespace, Deno.execPath(), "run", "-A", "--quiet"]
          .concat(["--config", config, agent]),
        stdin: "piped",
        stdout: "piped",
      }).spawn();
      this.#reader = this.#child.stdout.getReader();
      this.#writer = this.#child.stdin.getWriter();
    }
    await this.#writer!.write(new TextEncoder().encode(`${JSON.stringify(command)}\n`));
    let end = this.#text.indexOf("\n");
    while (end < 0) {
      const { value, done } = await this.#reader!.read();
      if (done) throw new Error(`the agent in ${this.namespace} ended`);
      this.#text += new TextDecoder().decode(value);
      end = this.#text.indexOf("\n");
    }
    const answer = JSON.parse(this.#text.slice(0, end)) as { value?: T; error?: string };
    this.#text = this.#text.slice(end + 1);
    if (answer.error !== undefined) throw new Error(answer.error);
    return answer.value as T;
  }

  /** Kills the agent and removes the namespace, if they exist. */
  async remove(): Promise<void> {
    try {
      this.#child?.kill("SIGKILL");
    } catch {
      // The process has already exited.
    }
    await this.#child?.status;
    await this.#reader?.cancel();
    await this.#writer?.abort().catch(() => {});
    await ip("netns", "delete", this.namespace);
  }
}

/** Creates two connected network namespaces, passes them to `run`, and removes them afterwards. */
export async function withCable(run: (a: Side, b: Side) => Promise<void>): Promise<void> {
  const unique = crypto.randomUUID().slice(0, 8);
  const sides = [
    new Side(`bascule-${unique}-a`, `va${unique}`),
    new Side(`bascule-${unique}-b`, `vb${unique}`),
  ] as const;
  const made: Side[] = [];
  let removals: PromiseSettledResult<void>[] = [];
  try {
    for (const side of sides) {
      await ip("netns", "add", side.namespace);
      made.push(side);
    }
    const [a, b] = sides;
    await a.ip("link", "add", a.cable, "type", "veth", "peer", b.cable, "netns", b.namespace);
    for (const side of sides) {
      await side.ip("link", "set", "lo", "up");
      await side.ip("link", "set", side.cable, "up");
    }
    await run(a, b);
  } finally {
    removals = await Promise.allSettled(made.map((side) => side.remove()));
  }
  for (const removal of removals) {
    if (removal.status === "rejected") throw removal.reason;
  }
}
