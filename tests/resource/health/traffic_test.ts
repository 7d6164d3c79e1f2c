/** Which failures of a request show a hang, and which show a service that works. */
import assert from "node:assert/strict";
import { addressKey, connectionKey } from "../../../src/base/connection_key.ts";
import { pause } from "../../../src/os/process/timers.ts";
import { askService } from "../../../src/resource/health/ask.ts";
import { hasServed, serviceAddresses } from "../../../src/resource/health/traffic.ts";
import { never, TIMES, withDirectory } from "../fixtures.ts";
import { until } from "../../wait.ts";
import { makeCertificates } from "../../dataplane/certificates.ts";

/** The bytes that were sent and read, or a connection that the service has closed. */
type Reading = readonly [sent: number, read: number] | "over" | null;

/** Judges one client, beside a test to which the service has sent `own` bytes. */
function served(before: Reading, after: Reading, own = 0): boolean {
  const key = (port: number) =>
    connectionKey({ host: "127.0.0.1", port: 80 }, { host: "127.0.0.1", port });
  const traffic = (client: Reading) =>
    new Map([[own, 100] as const, client].flatMap((it, port) => {
      const [sent, read] = it === null || it === "over" ? [0, 0] : it;
      return it === null ? [] : [[key(port), { sent, read, isOver: it === "over" }] as const];
    }));
  return hasServed(traffic(before), traffic(after), 0, () => true);
}

Deno.test("only a client that gets further than the test excuses a silence", () => {
  assert.ok(served([50, 0], [90, 0]), "a download");
  assert.ok(served([50, 100], [50, 200]), "a mail that is being received");
  assert.ok(served([0, 20_000], [0, 30_000]), "an upload");
  assert.ok(served(null, [90, 80]), "a new client");
  assert.ok(served([0, 0], "over") && served(null, "over"), "a short exchange");
  assert.ok(served([20_000, 900], [21_000, 900], 3000), "a download with TLS");
  assert.ok(!served([50, 100], [50, 100]), "an idle client");
  assert.ok(!served([50, 100], "over") && !served("over", "over"), "an earlier exchange");
  // Breaks when the endpoint's own requests hide a hung application behind a web server.
  assert.ok(!served(null, [0, 300]), "a request without an answer");
  assert.ok(!served(null, [6000, 2000], 3000) && !served(null, "over", 3000), "a TLS handshake");
});

Deno.test("the clients of another service on the same port excuse nothing", () => {
  const all = ["127.0.0.1", "192.0.2.3", "192.0.2.4", "192.0.2.9"];
  const counted = (tested: string, ...bound: string[]) => {
    const own = all.slice(0, 2).map(addressKey);
    const isOfService = serviceAddresses(addressKey(tested), own, bound.map(addressKey));
    return all.filter((it) => isOfService(addressKey(it)));
  };
  assert.deepEqual(counted("127.0.0.1"), all);
  assert.deepEqual(counted("127.0.0.1", "192.0.2.9"), all.slice(0, 3));
  assert.deepEqual(counted("192.0.2.3", "192.0.2.3"), all.slice(0, 2));
  assert.deepEqual(counted("198.51.100.1"), [], "a guest");
});

function ask(url: string, address: string, port: number, monitorTimeout: number) {
  const resource = { kind: "systemd", id: "a", unit: "a", ...TIMES, monitorTimeout } as const;
  const test = { url, address, port, fall: 1 };
  return askService({ test, resource, group: [], environment: {} }, never());
}

Deno.test("a service at its limit is excused while it reads, and not while the kernel does", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  using client = await Deno.connect({ hostname: "127.0.0.1", port: listener.addr.port });
  using session = await listener.accept();
  await session.write(new TextEncoder().encode("354 go on\r\n"));
  const during = async (isReading: boolean) => {
    let type: string | undefined;
    const asked = ask("smtp://h", "127.0.0.1", listener.addr.port, 700).then((it) =>
      type = it.type
    );
    while (type === undefined) {
      await client.write(new Uint8Array(10));
      if (isReading) await session.read(new Uint8Array(100));
      await pause(10);
    }
    return await asked;
  };
  await until("the silence is excused", async () => await during(true) === "excused");
  assert.equal(await during(false), "failed");
});

withDirectory("nginx may close the agent's connections, but must not refuse them", async (dir) => {
  const { tls } = await makeCertificates(`${dir}/tls`);
  const host = `127.93.${Deno.pid >> 8 & 255}.${Deno.pid & 255}`;
  const servers = [
    ["http", "", "return 444;"],
    ["http", "proxy_protocol", ""],
    ["http", "http2", ""],
    ["https", "ssl", "ssl_reject_handshake on;"],
    [
      "https",
      "ssl",
      `ssl_certificate ${tls.certificate}; ssl_certificate_key ${tls.key}; return 444;`,
    ],
  ];
  const blocks = servers.map(([, flag, rest], n) =>
    `server { listen ${host}:${18080 + n} ${flag}; ${rest} }`
  );
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((it) =>
    `${it}_temp_path ${dir};`
  );
  Deno.writeTextFileSync(
    `${dir}/conf`,
    `daemon off; master_process off; pid ${dir}/pid; events {}
    http { access_log off; ${[...paths, ...blocks].join("\n")} }`,
  );
  const types = () =>
    Promise.all(
      servers.map(async ([scheme], n) =>
        (await ask(`${scheme}://h/up`, host, 18080 + n, 60_000)).type
      ),
    );
  assert.deepEqual(new Set(await types()), new Set(["failed"]));
  await using _nginx = new Deno.Command("nginx", {
    args: ["-e", `${dir}/log`, "-c", `${dir}/conf`],
  }).spawn();
  await until("nginx listens", () => Deno.stat(`${dir}/pid`).catch(() => false));
  assert.deepEqual(await types(), servers.map(() => "excused"));
}, { needs: ["nginx", "openssl"] });

withDirectory("the TLS handshakes of other clients do not hide a hung application", async (dir) => {
  const { tls } = await makeCertificates(`${dir}/tls`);
  const [cert, key] = [Deno.readTextFileSync(tls.certificate), Deno.readTextFileSync(tls.key)];
  const released = Promise.withResolvers<void>();
  const options = { hostname: "127.0.0.1", port: 0, cert, key, onListen() {} };
  await using server = Deno.serve(options, () => released.promise.then(() => new Response("")));
  const request = () => ask("https://h/", "127.0.0.1", server.addr.port, 1000);
  const all = await Promise.all([0, 300, 600].map((delay) => pause(delay).then(request)));
  released.resolve();
  assert.deepEqual(all.map(({ type }) => type), ["failed", "failed", "failed"]);
}, { needs: ["openssl"] });
