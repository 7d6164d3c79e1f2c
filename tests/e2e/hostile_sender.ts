/**
 * Runs on a test host and sends the {@linkcode Message}s that it reads as JSON from standard input.
 *
 * @module
 */
import dgram from "node:dgram";

/** The data to send, either as one UDP datagram or over a TCP connection that is then closed. */
export interface Message {
  readonly transport: "udp" | "tcp";
  readonly host: string;
  readonly port: number;
  readonly hex: string;
}

if (import.meta.main) {
  const messages: Message[] = JSON.parse(await new Response(Deno.stdin.readable).text());
  const socket = dgram.createSocket("udp4");
  for (const { transport, host: hostname, port, hex } of messages) {
    const bytes = Uint8Array.fromHex(hex);
    if (transport === "udp") {
      const { promise, resolve } = Promise.withResolvers<unknown>();
      socket.send(bytes, port, hostname, resolve);
      const error = await promise;
      if (error) throw error;
      continue;
    }
    const connection = await Deno.connect({ hostname, port });
    try {
      for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
    } catch {
      // The peer has closed the connection.
    }
    connection.close();
  }
  socket.close();
}
