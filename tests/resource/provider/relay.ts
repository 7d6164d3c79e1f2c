/** Makes a test's Unix socket reachable in a network namespace: relay.ts ADDRESS PORT SOCKET. */
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";

const [address, port, socket] = Deno.args;
createServer((client) => pipeline(client, connect(socket!), client, () => {})).listen(
  Number(port),
  address,
);
