import assert from "node:assert/strict";
import dgram from "node:dgram";
import { Links } from "../../src/agent/links/links.ts";
import type { Config } from "../../src/config/types.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { configOf, SAMPLE } from "../config/sample.ts";
import { hasTool } from "../dataplane/fixtures.ts";
import { SerialCable } from "../os/serial_cable.ts";
import { until } from "../wait.ts";
import { withFullPool } from "../os/full_pool.ts";

/**
 * The first node's port. The second node uses the next one. Both are outside the ephemeral range.
 */
const PORT = 26_940;
const NO_MEMORY = { address: () => null, setAddress: () => {} };

/** The sample configuration, reduced to two nodes with one loopback link each. */
function onLoopback(hosts: readonly [string, string]): Config {
  const config = configOf(SAMPLE);
  const nodes = hosts.map((host, index) => ({
    ...config.nodes[index]!,
    links: [{ address: `udp://${host}`, host, port: PORT + index }],
  }));
  return { ...config, nodes };
}

/** The number of bytes in the receive queue of a UDP port; see proc_net_udp(5). */
function queued(table: string, port: number): number {
  const entry = Deno.readTextFileSync(table).split("\n").map((line) => line.trim().split(/\s+/))
    .find(([, local]) => local?.endsWith(`:${port.toString(16).toUpperCase()}`));
  assert.ok(entry, `no socket at port ${port} in ${table}`);
  return parseInt(entry[4]!.split(":")[1]!, 16);
}

for (
  const [hosts, table] of [
    [["127.0.0.1", "127.0.0.2"], "/proc/net/udp"],
    [["::1", "::1"], "/proc/net/udp6"],
  ] as const
) {
  Deno.test(`a datagram to ${hosts[1]} is sent synchronously, so that a following fsync cannot delay it`, async () => {
    const config = onLoopback(hosts);
    const [one, other] = config.nodes;
    assert.ok(one && other);
    const arrived = Promise.withResolvers<void>();
    const bound = [Promise.withResolvers<void>(), Promise.withResolvers<void>()] as const;
    const sender = new Links(config, one, NO_MEMORY, {
      received: () => {},
      state: (_, error) => error === null ? bound[0].resolve() : bound[0].reject(error),
    });
    const receiver = new Links(config, other, NO_MEMORY, {
      received: () => arrived.resolve(),
      state: (_, error) => error === null ? bound[1].resolve() : bound[1].reject(error),
    });
    try {
      await Promise.all(bound.map(({ promise }) => promise));
      // The first datagram waits until the runtime has seen that the socket is writable.
      sender.send(other.name, () => new Uint8Array(10));
      await arrived.promise;
      sender.send(other.name, () => new Uint8Array(100));
      assert.ok(queued(table, PORT + 1) > 0, "the datagram waits for this turn to end");
    } finally {
      sender.close();
      receiver.close();
    }
  });
}

Deno.test("a link is bound as soon as its address becomes available", async () => {
  // Breaks when an agent that starts before its network is up never joins the cluster.
  const config = onLoopback(["127.0.0.1", "127.0.0.2"]);
  const taken = dgram.createSocket("udp4");
  await new Promise<void>((resolve) => taken.bind(PORT, "127.0.0.1", resolve));
  const [failed, bound] = [Promise.withResolvers<string>(), Promise.withResolvers<void>()];
  const links = new Links(config, config.nodes[0]!, NO_MEMORY, {
    received: () => {},
    state: (_, error) => error === null ? bound.resolve() : failed.resolve(error),
  });
  const late = setTimeout(() => bound.reject(new Error("it is not bound")), 10_000);
  try {
    assert.match(await failed.promise, /EADDRINUSE/);
    await new Promise<void>((resolve) => taken.close(resolve));
    await bound.promise;
    assert.ok(links.bound(0));
  } finally {
    clearTimeout(late);
    links.close();
  }
});

const SERIAL = "a serial link carries frames despite noise, and reports a removed device";

/** The sample configuration, reduced to two nodes whose only link is this cable. */
function onCable({ ends }: SerialCable): Config {
  const config = configOf(SAMPLE);
  const nodes = ends.map((device, index) => ({
    ...config.nodes[index]!,
    links: [{ address: `serial:${device}`, device, speed: 115_200 }],
  }));
  return { ...config, nodes };
}

/** One end of a link, which records its received datagrams and state changes. */
class End {
  readonly links: Links;
  readonly got: Uint8Array[] = [];
  readonly states: (string | null)[] = [];

  constructor(config: Config, index: number) {
    this.links = new Links(config, config.nodes[index]!, NO_MEMORY, {
      received: (_, datagram) => this.got.push(datagram),
      state: (_, error) => this.states.push(error),
    });
  }
}

const GETTY = "a serial link recovers after a login prompt has changed its settings";

if (!hasTool("python3")) {
  for (const name of [SERIAL, GETTY]) {
    Deno.test.ignore(`not run here (needs python3): ${name}`, () => {});
  }
} else {
  Deno.test(SERIAL, async () => {
    const cable = await SerialCable.lay();
    const config = onCable(cable);
    const ends = [new End(config, 0), new End(config, 1)] as const;
    try {
      await until("both are open", () => ends.every(({ states }) => states.at(-1) === null));
      const frame = crypto.getRandomValues(new Uint8Array(700));
      ends[0].links.send("b", () => frame);
      await until("it arrives", () => ends[1].got.length > 0);
      assert.deepEqual([...ends[1].got[0]!], [...frame]);
      // Inject noise, as from a console or from plugging in the cable.
      Deno.writeTextFileSync(cable.ends[0], "login: \xdb\xc0\xc0");
      ends[1].links.send("*", () => frame);
      ends[0].links.send("*", () => frame);
      await until("both arrive", () => ends[0].got.length === 1 && ends[1].got.length === 2);
      // Breaks when the votes on a serial line wait for the runtime's thread pool.
      await withFullPool(async () => {
        for (const count of [3, 4]) {
          // A link drops a frame while its line is busy.
          await until("it arrives", () => {
            ends[0].links.send("b", () => frame);
            return ends[1].got.length >= count;
          }, { interval: 200 });
        }
      });
      await cable.remove();
      await until(
        "the removal is reported",
        () => ends.every(({ states }) => states.at(-1) !== null),
      );
      assert.match(ends[0].states.at(-1)!, /EIO|ENOENT/);
    } finally {
      for (const { links } of ends) links.close();
      // Wait for the pending poll in the kernel to time out.
      await sleep(300);
    }
  });

  Deno.test(GETTY, async () => {
    const cable = await SerialCable.lay();
    const config = onCable(cable);
    const ends = [new End(config, 0), new End(config, 1)] as const;
    try {
      await until("both are open", () => ends.every(({ states }) => states.at(-1) === null));
      // Configure the line as getty does, with line buffering and echo.
      const { success } = await new Deno.Command("stty", {
        args: ["-F", cable.ends[1], "sane", "ixoff", "cstopb"],
      }).output();
      assert.ok(success);
      await until("the changed settings are reported", () => ends[1].states.length > 1);
      assert.match(ends[1].states[1]!, /another program has changed .*"systemctl disable --now/);
      await until("it is open again", () => ends[1].states.at(-1) === null);
      const shown = await new Deno.Command("stty", { args: ["-a", "-F", cable.ends[1]] }).output();
      assert.match(new TextDecoder().decode(shown.stdout), /-cstopb[^]*-ixoff/);
      const frame = crypto.getRandomValues(new Uint8Array(700));
      ends[0].links.send("b", () => frame);
      await until("a frame arrives", () => ends[1].got.length > 0);
      assert.deepEqual([...ends[1].got[0]!], [...frame]);
    } finally {
      await cable.remove();
      for (const { links } of ends) links.close();
      await sleep(300);
    }
  });
}
