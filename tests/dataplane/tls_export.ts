/** An export within TLS, for tests, and a way to it for clients that do not speak NBD. */
import { connect, createServer, type Socket } from "node:net";
import { TlsRelay } from "../../src/agent/tls/tls_relay.ts";
import type { ExportConfig, IpNetwork, TlsConfig } from "../../src/config/types.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { AGENT_WORKER, type Replica, type Rig } from "./fixtures.ts";
import { freePort } from "../ports.ts";

/** The configuration of an export over TCP. */
export function tcpExport(
  port: number,
  { tls = null, allow = [], host = "127.0.0.1" }: {
    tls?: TlsConfig | null;
    allow?: readonly IpNetwork[];
    host?: string;
  } = {},
): ExportConfig {
  return { address: `tcp://${host}:${port}`, path: "", tcp: { host, port, tls, allow } };
}

/** A Primary that is served within TLS. */
export interface TlsExport {
  readonly port: number;
  readonly replica: Replica;
  /** What the relay said for the log. */
  readonly notes: string[];
}

/** What the relay says next for the log; it may say it after the client has gone. */
export async function nextNotes(notes: string[]): Promise<string> {
  for (let waited = 0; notes.length === 0 && waited < 10_000; waited += 10) {
    await sleep(10);
  }
  return notes.splice(0).join("\n");
}

/** Serves a volume within TLS for as long as the test runs. */
export async function withTls(
  rig: Rig,
  tls: TlsConfig,
  test: (served: TlsExport) => Promise<void>,
  connections = 64,
): Promise<void> {
  const notes: string[] = [];
  const relay = new TlsRelay((_level, _rule, text) => notes.push(text), AGENT_WORKER);
  const port = freePort();
  const replica = rig.start({ export: { ...tcpExport(port, { tls }), connections } });
  replica.worker.onTls = (fd, plain) => relay.begin(fd, plain, tls);
  try {
    await relay.start();
    await replica.until("ready", () => replica.ready !== null);
    await rig.promote(replica);
    await test({ port, replica, notes });
  } finally {
    await relay.close();
  }
}

/** Client flags and the option STARTTLS. */
export const STARTTLS = Uint8Array.fromHex("0000000349484156454f50540000000500000000");
/** The server's greeting and its answer to STARTTLS. */
const BEFORE_TLS = 18 + 20;

/** A connection to an export on which TLS is to begin. */
export function connectForTls(port: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host: "127.0.0.1" });
    socket.on("error", reject);
    let left = BEFORE_TLS;
    const heard = () => {
      for (let bytes = socket.read(left); bytes !== null; bytes = null) left -= bytes.length;
      if (left > 0) return;
      socket.off("readable", heard);
      resolve(socket);
    };
    socket.on("readable", heard);
    socket.write(STARTTLS);
  });
}

/** A port on which TLS begins at once, as other servers have it. */
export async function withPlainTls(
  port: number,
  test: (port: number) => Promise<void>,
): Promise<void> {
  const sockets: Socket[] = [];
  const server = createServer((client) => {
    sockets.push(client);
    client.on("error", () => {});
    void connectForTls(port).then((socket) => {
      sockets.push(socket);
      socket.on("error", () => client.destroy());
      client.pipe(socket).pipe(client);
    });
  });
  const { promise, resolve } = Promise.withResolvers<void>();
  server.listen(0, "127.0.0.1", resolve);
  await promise;
  try {
    await test((server.address() as { port: number }).port);
  } finally {
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => server.close(resolve));
  }
}
