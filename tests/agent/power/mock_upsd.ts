/** A scripted upsd, for the replies that the real one cannot be made to give with `dummy-ups`. */
import type { PowerConfig } from "../../../src/config/power_types.ts";

/** A server with one UPS, `rack`, whose driver carries out every command. */
export class MockUpsd {
  /** Every line that it has received. */
  readonly requests: string[] = [];
  variables: Record<string, string> = { "ups.status": "OL" };
  /** Replaces the reply to a request. An empty reply is silence. */
  reply: (request: string) => string | undefined = () => undefined;
  readonly #listener: Deno.TcpListener;
  readonly #connections = new Set<Deno.Conn>();
  readonly #serving: Promise<void>;

  constructor(hostname = "127.0.0.1") {
    this.#listener = Deno.listen({ hostname, port: 0 });
    this.#serving = this.#serve();
  }

  get port(): number {
    return this.#listener.addr.port;
  }

  /** A configuration in which node `a` has this UPS. */
  config(settings: Partial<PowerConfig> = {}): PowerConfig {
    return configFor(this.port, settings);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listener.close();
    for (const connection of this.#connections) connection.close();
    this.#connections.clear();
    await this.#serving;
  }

  async #serve(): Promise<void> {
    const sessions = [];
    for await (const connection of this.#listener) {
      this.#connections.add(connection);
      const end = () => this.#connections.delete(connection) && connection.close();
      sessions.push(this.#session(connection).then(end, end));
    }
    await Promise.all(sessions);
  }

  async #session(connection: Deno.Conn): Promise<void> {
    const buffer = new Uint8Array(4096);
    for (let length; (length = await connection.read(buffer)) !== null;) {
      const request = new TextDecoder().decode(buffer.subarray(0, length)).trimEnd();
      this.requests.push(request);
      await connection.write(new TextEncoder().encode(this.reply(request) ?? this.#usual(request)));
    }
  }

  #usual(request: string): string {
    if (request.startsWith("INSTCMD")) return "OK TRACKING 1bd31808\n";
    if (request.startsWith("GET TRACKING")) return "SUCCESS\n";
    if (!request.startsWith("LIST")) return "OK\n";
    const items = request === "LIST CMD rack"
      ? ["CMD rack shutdown.return"]
      : Object.entries(this.variables).map(([name, value]) => `VAR rack ${name} "${value}"`);
    return [`BEGIN ${request}`, ...items, `END ${request}`, ""].join("\n");
  }
}

/** A configuration in which node `a` has the UPS `rack` on this port of loopback. */
export function configFor(port: number, settings: Partial<PowerConfig> = {}): PowerConfig {
  return {
    ups: { a: [{ id: "rack@a", name: "rack", host: "127.0.0.1", port }] },
    ...{ pollInterval: 20, unreachableTimeout: 15_000, moveAfter: 30_000, shutdownCharge: 20 },
    ...{ shutdownRuntime: 180_000, action: "wait", powerCycleCommand: "shutdown.return" },
    ...settings,
  };
}
