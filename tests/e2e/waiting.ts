/** A cluster whose service has clients that send nothing while they wait. */
import { type Cluster, type ClusterOptions, VIRTUAL_ADDRESS, withCluster } from "./cluster.ts";
import { must } from "./network.ts";
import type { Node } from "./node.ts";

export const VIRTUAL_IPV6 = "fd88::10";
export const PORT = 7000;
export const WAITING = ["/usr/bin/python3", "-SE", `${import.meta.dirname}/waiting.py`];

/** A program on a host, with its output so far. */
export class Program {
  output = "";
  /** The time of its exit on the wall clock. */
  endedAt: number | undefined;
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly ended: Promise<unknown>;

  constructor([program, ...args]: readonly string[]) {
    this.#child = new Deno.Command(program!, { args, stdin: "piped", stdout: "piped" }).spawn();
    this.#input = this.#child.stdin.getWriter();
    const sink = new WritableStream<string>({ write: (text) => void (this.output += text) });
    this.ended = Promise.all([
      this.#child.stdout.pipeThrough(new TextDecoderStream()).pipeTo(sink),
      this.#child.status.then(() => this.endedAt = Date.now()),
    ]);
  }

  send(text: string): Promise<void> {
    return this.#input.write(new TextEncoder().encode(text));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.try(() => this.#child.kill("SIGKILL")).catch(() => {});
    await this.#input.close().catch(() => {});
    await this.ended;
  }
}

/** The steps of a test. */
export class Scene {
  readonly programs = new AsyncDisposableStack();

  constructor(readonly cluster: Cluster) {}

  shell(host: string, script: string): Promise<string> {
    return must(this.cluster.network.on(host, ["sh", "-ec", script]));
  }

  start(host: string, command: readonly string[]): Program {
    return this.programs.use(new Program(this.cluster.network.on(host, command)));
  }

  /** Returns a client that the service has greeted. */
  async connect(address = VIRTUAL_ADDRESS, port = PORT, host = "client"): Promise<Program> {
    const start = () => this.start(host, [...WAITING, "connect", address, `${port}`]);
    let client = start();
    await this.cluster.until(`${host} is connected to ${address}:${port}`, () => {
      if (client.endedAt !== undefined) client = start();
      return client.output.includes("served by");
    });
    return client;
  }

  prints(program: Program, text: string): Promise<void> {
    return this.cluster.until(`a client prints "${text}"`, () => program.output.includes(text))
      .catch((cause) => {
        throw new Error(`${cause.message}. It has printed:\n${program.output}`, { cause });
      });
  }

  /** Proves that the client's connection works. */
  async isAnswered(client: Program): Promise<void> {
    client.output = "";
    await client.send("/");
    await this.prints(client, "answered");
  }

  /** Waits until a node knows this many connections of other nodes. */
  hasCopied(node: Node, count: number): Promise<void> {
    const knows = async () => (await node.status())?.connections?.copied === count;
    return this.cluster.until(`${node.name} knows ${count} connections`, knows);
  }

  /** Puts services before the addresses, as the manual does. */
  serve(commands: Readonly<Record<string, readonly string[]>>, keys: string): void {
    const services = Object.entries(commands).map(([name, command]) =>
      `{ kind = "process", name = "${name}", command = ${JSON.stringify(command)}, ${keys} },\n`
    );
    this.cluster.reconfigure([`"ip:`, `${services.join("")}"ip:`]);
  }
}

/** Runs a test with a cluster that has not been started yet, and ends the programs of the test. */
export function withScene(
  options: ClusterOptions,
  test: (scene: Scene, cluster: Cluster) => Promise<void>,
): Promise<void> {
  return withCluster(options, async (cluster) => {
    const scene = new Scene(cluster);
    await using _programs = scene.programs;
    await test(scene, cluster);
  });
}
