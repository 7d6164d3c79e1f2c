/** Claimants of two nodes in the test's own process, with an API on the loopback interface. */
import { isProvided } from "../../../src/config/resource_types.ts";
import { withTimeout } from "../../../src/os/process/timers.ts";
import { Claimant } from "../../../src/resource/provider/claimant.ts";
import { configOf, edited } from "../../config/sample.ts";
import { testContext } from "../fixtures.ts";
import { until } from "../../wait.ts";
import type { Cloud, Server } from "./cloud.ts";

/** This machine has only the address of alpha. */
export const LOOPBACK = { alpha: "127.0.0.1", beta: "127.0.0.22" } as const;

/** Starts a claimant as its resource does. */
export function start(claimant: Claimant, timeout = 60_000): Promise<void> {
  claimant.begin();
  return withTimeout(timeout, (signal) => claimant.confirmed(signal));
}

/** Tests must use different addresses, because the process remembers where each one led. */
export class Bench<C extends Cloud> {
  readonly directory = Deno.makeTempDirSync({ prefix: "bascule-provider-" });
  readonly origin: string;
  readonly context = testContext();
  hasLease = true;
  inMaintenance = false;
  runsElsewhere: (() => boolean) | undefined;
  readonly #server: Deno.HttpServer<Deno.NetAddr>;
  readonly #claimants: Claimant[] = [];

  constructor(readonly cloud: C, tls?: Deno.TlsCertifiedKeyPem) {
    this.#server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {}, ...tls },
      cloud.handle,
    );
    this.origin = `${tls ? "https" : "http"}://127.0.0.1:${this.#server.addr.port}`;
  }

  claimant(node: Server, provider: string, resource: string): Claimant {
    const text = edited(['"ip:192.0.2.3/24"', `{ ${resource}, provider = "cloud" }, "systemd:web"`])
      .replace(/\b[ab]\b/g, (name) => name === "a" ? "alpha" : "beta");
    const { groups } = configOf(`${text}[providers.cloud]\n${provider}`);
    this.#claimants.push(
      new Claimant(groups[0]!.resources.find(isProvided)!, {
        ...this.context,
        node,
        leaseHolds: () => this.hasLease,
        inMaintenance: () => this.inMaintenance,
        ...(this.runsElsewhere && { runsElsewhere: this.runsElsewhere }),
      }),
    );
    return this.#claimants.at(-1)!;
  }

  /** Waits until the API has received this many further requests. */
  requested(count: number): Promise<void> {
    const goal = this.cloud.requests + count;
    return until("further requests arrive", () => this.cloud.requests >= goal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const claimant of this.#claimants) await claimant.end();
    await this.#server.shutdown();
    await Deno.remove(this.directory, { recursive: true });
  }
}
