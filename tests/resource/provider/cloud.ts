/** The behaviour that the simulated clouds share: one address, its holder, and faults of the API. */

/** The two machines of a cloud. */
export type Server = "alpha" | "beta";
/** The token or the secret key. It must appear in no log. */
export const SECRET = "s3cr3t".padEnd(64, "x");

/** Each subclass speaks the protocol of one provider. */
export abstract class Cloud {
  holder: Server | null = null;
  /** The target of each claim that has arrived. */
  readonly claims: Server[] = [];
  requests = 0;
  /** Replaces the answer to a request if it returns a response. */
  fault: ((request: Request) => Response | Promise<Response> | undefined) | undefined;
  /** Changes the routing of the test's network. */
  route: (to: Server | null) => unknown = () => {};
  readonly #gates = new Map<Server, Promise<void>>();
  #routing: Promise<unknown> = Promise.resolve();

  readonly handle = async (request: Request): Promise<Response> => {
    this.requests++;
    return await (this.fault?.(request) ?? this.answer(request));
  };

  /** Holds back the claims of a server, even beyond its death, until the result is called. */
  delay(server: Server): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#gates.set(server, promise);
    return resolve;
  }

  /** Moves the address, as an administrator would in the provider's console. */
  async point(to: Server | null): Promise<void> {
    await (this.#routing = this.#routing.then(() => this.route(to)));
    this.holder = to;
  }

  protected async admit(server: Server): Promise<void> {
    this.claims.push(server);
    await this.#gates.get(server);
  }

  protected abstract answer(request: Request): Promise<Response>;
}

/** The answer of a load balancer whose API servers are down. */
export function outage(): Response {
  return new Response("<html><body>Service Unavailable", { status: 503 });
}
