/** An HTTP server on loopback that records its requests, and a directory for the test's files. */

export interface Received {
  readonly url: URL;
  readonly headers: Headers;
  readonly body: string;
}

export class Recipient {
  readonly requests: Received[] = [];
  answer: (request: Received) => Response | Promise<Response> = () => new Response("ok");
  readonly directory: string;
  readonly #closing = Promise.withResolvers<void>();
  readonly #server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const { headers } = request;
      const received = {
        url: new URL(request.url),
        headers: new Headers(headers),
        body: await request.text(),
      };
      this.requests.push(received);
      return await this.answer(received);
    },
  );

  constructor(where?: Deno.MakeTempOptions) {
    this.directory = Deno.makeTempDirSync(where);
  }

  get url(): string {
    return `http://127.0.0.1:${this.#server.addr.port}`;
  }

  /** Resolves when the test ends, for an answer that hangs. */
  get closing(): Promise<void> {
    return this.#closing.promise;
  }

  /** Writes a file and returns its path. */
  file(name: string, content: string, mode = 0o600): string {
    const path = `${this.directory}/${name}`;
    Deno.writeTextFileSync(path, content, { mode });
    return path;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.resolve();
    await this.#server.shutdown();
    await Deno.remove(this.directory, { recursive: true });
  }
}
