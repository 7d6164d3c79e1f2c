/** Helpers that serve a TLS export, and a proxy to it for TLS clients that do not speak NBD. */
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

/** A Primary whose export requires TLS. */
export interface TlsExport {
  readonly port: number;
  readonly replica: Replica;
  /** The log messages of the TLS relay. */
  readonly notes: string[];
}

/**
 * Waits for and removes the relay's next log messages, which may arrive after the client has
 * exited.
 */
export async function nextNotes(notes: string[]): Promise<string> {
  for (let waited = 0; notes.length === 0 && waited < 10_000; waited += 10) {
    await sleep(10);
  }
  return notes.splice(0).join("\n");
}

/** Serves a volume over TLS while the test runs. */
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

/** The bytes with which a client sends its handshake flags and requests STARTTLS. */
export const STARTTLS = Uint8Array.fromHex("0000000349484156454f50540000000500000000");
/** The length of the server's greeting and of its reply to STARTTLS. */
const BEFORE_TLS = 18 + 20;

/** Connects to an export and completes STARTTLS, so that the TLS handshake comes next. */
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

/** Runs a test with a proxy that performs STARTTLS, so that TLS starts immediately on its port. */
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
