import assert from "node:assert/strict";
import type { NbdConnection } from "../../src/dataplane/clients/nbd_connection.ts";
import { NetworkClients, type NetworkHost } from "../../src/dataplane/clients/network_clients.ts";
import { check, closeQuietly, libc } from "../../src/os/libc.ts";
import {
  type ConnectionEnds,
  encodeInetSockaddr,
  endSending,
  tcpSocket,
} from "../../src/os/net/sockets.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { until } from "../wait.ts";

Deno.test("a client that was disconnected while the address was missing is reported for tickle ACKs", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { hostname, port } = listener.addr as Deno.NetAddr;
  const where = encodeInetSockaddr(hostname, port);
  const fd = tcpSocket(where);
  check(libc.connect(fd, where, where.length), "connect", hostname);
  using _conn = await listener.accept();

  let isHere = true;
  const prompted: ConnectionEnds[] = [];
  const tellAgent: NetworkHost["tellAgent"] = (message) =>
    message.type === "orphaned" && prompted.push(...message.clients);
  const clients = new NetworkClients({ tellAgent, tellPeer() {} }, () => isHere);
  const connection = {} as NbdConnection;
  const end = (now: number) => {
    clients.add(connection, fd);
    clients.remove(connection);
    clients.turn(now, true);
  };
  end(1000);
  assert.equal(prompted.length, 0, "a client that saw the close needs no tickle ACK");
  isHere = false;
  end(2000);
  isHere = true;
  for (let now = 3000; now < 60_000; now += 100) clients.turn(now, true);
  assert.deepEqual(prompted.map(({ peer }) => peer.port), [port]);
  closeQuietly(fd);
});

// Breaks when every switchover waits a second for an idle client, or ends before the last reply.
Deno.test("an idle client is disconnected once its kernel has acknowledged the end", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { hostname, port } = listener.addr as Deno.NetAddr;
  const where = encodeInetSockaddr(hostname, port);
  const fd = tcpSocket(where);
  check(libc.connect(fd, where, where.length), "connect", hostname);
  using _conn = await listener.accept();

  let isVacated = false;
  const clients = new NetworkClients({ tellAgent: () => isVacated = true, tellPeer() {} });
  const connection = { closed: false, stop() {}, close: () => connection.closed = true };
  clients.add(connection as unknown as NbdConnection, fd);
  clients.vacate(hostname, 0);
  await sleep(100);
  // The clock stands still, so the timeout never expires.
  const turn = () => (clients.turn(0, false), isVacated);
  assert.equal(turn(), false);
  endSending(fd);
  await until("the address is vacated", turn);
  assert.equal(connection.closed, true);
  closeQuietly(fd);
});
