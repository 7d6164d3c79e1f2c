import assert from "node:assert/strict";
import dgram from "node:dgram";
import { listeningSockets, socketsOf } from "../../src/os/net/listeners.ts";

// Breaks when sock_diag and /proc disagree, or a client's socket counts as a listener.
Deno.test("listeners: the sockets of a server are listed, and those of its clients are not", async () => {
  const folder = await Deno.makeTempDir();
  const client = dgram.createSocket("udp4");
  try {
    using one = Deno.listen({ hostname: "127.0.0.2", port: 0 });
    using local = Deno.listen({ transport: "unix", path: `${folder}/a socket` });
    using _connection = await Deno.connect({ hostname: "127.0.0.2", port: one.addr.port });
    await new Promise<void>((bound) => client.bind(0, "127.0.0.1", bound));
    const own = await socketsOf(Deno.pid);
    for (const whose of ["self", Deno.pid] as const) {
      const all = await listeningSockets(["tcp", "udp", "unix"], whose);
      const found = own.flatMap((inode) => all.get(inode) ?? []).filter(({ address, port }) =>
        [one.addr.port, client.address().port].includes(port) || address.startsWith(folder)
      );
      assert.deepEqual(found.sort((a, b) => b.port - a.port), [
        { protocol: "tcp", address: "127.0.0.2", port: one.addr.port },
        { protocol: "unix", address: local.addr.path, port: 0 },
      ]);
    }
  } finally {
    await new Promise<void>((closed) => client.close(closed));
    await Deno.remove(folder, { recursive: true });
  }
});
