import assert from "node:assert/strict";
import { NbdConnection, NbdConnectionError } from "../../src/nbd_client/nbd_connection.ts";

for (
  const [behaviour, greeting] of [
    ["closes the connection", ""],
    ["does not speak NBD", "SSH-2.0-OpenSSH_9.2p1\r\n"],
  ]
) {
  Deno.test(`connecting fails if the server ${behaviour}`, async () => {
    using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const served = listener.accept().then(async (connection) => {
      await connection.write(new TextEncoder().encode(greeting));
      connection.close();
    });
    await assert.rejects(
      NbdConnection.open({ hostname: "127.0.0.1", port: listener.addr.port }),
      NbdConnectionError,
    );
    await served;
  });
}
