/** Opens the ports that an agent will use, and tests those of the other nodes. */
import dgram from "node:dgram";
import { once } from "node:events";
import net from "node:net";
import { errorMessage } from "../../../base/errors.ts";
import type { HostPort } from "../../../base/ip.ts";
import { releaseUdp } from "../../../os/net/udp.ts";
import type { Socket } from "../facts.ts";

const TIMEOUT_MS = 5000;
const REPEAT_MS = 200;

const keyOf = ({ protocol, host, port }: Socket) => `${protocol} ${host} ${port}`;
const codeOf = (error: unknown) => (error as { code?: string }).code ?? errorMessage(error);

/** A result is null for a success, and otherwise the reason. The token identifies the run. */
export class PortProbes {
  readonly #open = new Map<string, dgram.Socket | net.Server>();

  /** Closes the earlier ports, and opens these. */
  async listen(sockets: readonly Socket[], token: string): Promise<(string | null)[]> {
    await this.close();
    const results = [];
    for (const socket of sockets) {
      try {
        // Several volumes can share the port of an export.
        const open = this.#open.get(keyOf(socket)) ??
          await (socket.protocol === "UDP" ? echo(socket, token) : greet(socket, token));
        this.#open.set(keyOf(socket), open);
        results.push(null);
      } catch (error) {
        results.push(codeOf(error));
      }
    }
    return results;
  }

  /** Succeeds only if the session of the same run answers. */
  async reach(from: Socket, to: HostPort, token: string): Promise<string | null> {
    using cleanup = new DisposableStack();
    const { promise, resolve } = Promise.withResolvers<string | null>();
    cleanup.adopt(setTimeout(() => resolve("no answer"), TIMEOUT_MS), clearTimeout);
    if (from.protocol === "TCP") {
      cleanup.adopt(net.connect(to), (connection) => connection.destroy())
        .on(
          "data",
          (data) => resolve(token.startsWith(`${data}`) ? null : "another program answers"),
        )
        .on("error", (error) => resolve(codeOf(error)));
      return await promise;
    }
    try {
      // If the agent has the local port, any other one has to do.
      const socket = this.#open.get(keyOf(from)) as dgram.Socket | undefined ??
        cleanup.adopt(await echo({ ...from, port: 0 }, token), (own) => own.close());
      const text = `${token} ${to.host} ${to.port}`;
      socket.on("message", (data) => `${data}` === `!${text}` && resolve(null));
      const send = () => socket.send(`?${text}`, to.port, to.host, () => {});
      cleanup.adopt(setInterval(send, REPEAT_MS), clearInterval);
      send();
    } catch (error) {
      return codeOf(error);
    }
    return await promise;
  }

  /** Frees the ports for the test of the next stage, or for the agent. */
  async close(): Promise<void> {
    for (const each of this.#open.values()) {
      if (each instanceof net.Server) each.close();
      else await releaseUdp(each);
    }
    this.#open.clear();
  }
}

async function echo({ host, port }: Socket, token: string): Promise<dgram.Socket> {
  const socket = dgram.createSocket(host.includes(":") ? "udp6" : "udp4");
  socket.setMaxListeners(0).on("error", () => {}).on("message", (data, sender) => {
    if (!`${data}`.startsWith(`?${token}`)) return;
    socket.send(`!${data.subarray(1)}`, sender.port, sender.address, () => {});
  });
  await once(socket.bind(port, host), "listening").catch((error) => {
    socket.close();
    throw error;
  });
  return socket;
}

async function greet({ host, port }: Socket, token: string): Promise<net.Server> {
  const server = net.createServer((client) =>
    client.on("error", () => {}).end(token, () => client.destroy())
  );
  await once(server.listen(port, host), "listening");
  return server;
}
