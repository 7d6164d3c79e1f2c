/** Listens on a free loopback port, prints the port number, and waits until it is killed. */
import { createEngine } from "../../src/os/io/create_engine.ts";
import { listenTcp, localEndpoint } from "../../src/os/net/sockets.ts";

const { engine } = createEngine();
const listener = listenTcp("127.0.0.1", 0);
engine.accept(listener, 1);
engine.wait(0, () => {});
Deno.stdout.writeSync(new TextEncoder().encode(`${localEndpoint(listener)!.port}\n`));
while (true) engine.wait(-1, () => {});
