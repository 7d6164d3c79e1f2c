/** The route of a webhook: proxies, certificates, and which process sends a test. */
import assert from "node:assert/strict";
import { sendTest } from "../../../src/agent/notify/test_message.ts";
import { serveApi } from "../../../src/api/api.ts";
import { bascule } from "../../cli/program.ts";
import { diffLines } from "../../config/diff_lines.ts";
import { configOf, problemsOf, SAMPLE } from "../../config/sample.ts";
import { testWith } from "../../needs.ts";
import { sh } from "../../shell.ts";
import { DOCUMENT, RUNNING } from "../../status/fixtures.ts";
import { Recipient } from "./recipient.ts";
import { defaultProxy } from "../../../src/os/net/http_proxy.ts";

const textWith = (url: string, more = "") =>
  `${SAMPLE}[notify.channels.hook]\nkind = "webhook"\nurl = "${url}/in"\n${more}\n`;

/** Sets variables, in lower and upper case, for the rest of a block. */
function environment(values: Record<string, string>): Disposable {
  const before = Deno.env.toObject();
  const names = Object.keys(values).flatMap((name) => [name, name.toUpperCase()]);
  for (const name of names) Deno.env.set(name, values[name.toLowerCase()]!);
  return {
    [Symbol.dispose]() {
      for (const name of names) {
        if (name in before) Deno.env.set(name, before[name]!);
        else Deno.env.delete(name);
      }
    },
  };
}

Deno.test("a channel uses its proxy, whose password appears in no message", async () => {
  // Breaks when http_proxy or no_proxy overrides the channel's proxy.
  await using recipient = new Recipient();
  await using proxy = new Recipient();
  using _variables = environment({ http_proxy: recipient.url, no_proxy: "127.0.0.1" });
  const login = proxy.url.replace("//", "//ha:SECRET%40@");
  const config = configOf(textWith(recipient.url, `proxy = "${login}"`));
  assert.equal(await sendTest(config, "hook", "a"), null);
  assert.deepEqual(
    proxy.requests.map(({ url, headers }) => [url.href, headers.get("proxy-authorization")]),
    [[`${recipient.url}/in`, `Basic ${btoa("ha:SECRET@")}`]],
  );
  assert.equal(Deno.env.get("no_proxy"), "127.0.0.1");
  proxy.answer = () => new Response("wrong: SECRET@", { status: 403 });
  assert.equal(
    await sendTest(config, "hook", "a"),
    `${recipient.url} through the proxy ${proxy.url}: HTTP status 403 wrong: …`,
  );
  const changes = diffLines(configOf(textWith(recipient.url)), config, "a");
  assert.doesNotMatch(JSON.stringify(changes), /SECRET/);
  const problems = problemsOf(textWith(recipient.url, 'proxy = "proxy:3128"'));
  assert.match(JSON.stringify(problems), /not the URL of a proxy/);
});

Deno.test("notify test asks the agent, and never uses the proxy of the shell", async () => {
  // Breaks when the test succeeds on a route that real alarms do not take.
  await using recipient = new Recipient();
  await using proxy = new Recipient();
  using _variables = environment({ http_proxy: proxy.url, no_proxy: "" });
  const { directory, url } = recipient;
  const file = recipient.file("bascule.toml", textWith(url));
  const test = () => bascule("notify", "test", "-c", file, "--node=a", "--runtime-dir", directory);
  assert.match((await test())[2], /sends the test itself/);
  const api = serveApi(directory, {
    status: () => DOCUMENT,
    config: () => ({ ...RUNNING, file: configOf(textWith(url)).hash }),
    command: (command) => Promise.resolve(Object.values(command).join(" ")),
    journal: { page: () => Promise.resolve("[]"), last: 0 },
  });
  const result = await test().finally(() => api.close());
  assert.deepEqual(result, [1, "hook (webhook): FAILED on a: notifyTest hook\n", ""]);
  assert.deepEqual([recipient.requests.length, proxy.requests.length], [1, 0]);
});

testWith("openssl")("the advice for a refused self-signed certificate works", async () => {
  // Breaks when the reason is only the code of the TLS library.
  await using files = new Recipient();
  using _variables = environment({ no_proxy: "*" });
  const send = async (options: string) => {
    await sh(
      files.directory,
      "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=hook " +
        `-addext subjectAltName=IP:127.0.0.1 -keyout key -out cert ${options} 2>&1`,
    );
    const read = (name: string) => Deno.readTextFileSync(`${files.directory}/${name}`);
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, key: read("key"), cert: read("cert"), onListen() {} },
      () => new Response(),
    );
    const url = `https://127.0.0.1:${server.addr.port}`;
    return await sendTest(
      configOf(textWith(url, `ca_file = "${files.directory}/cert"`)),
      "hook",
      "a",
    );
  };
  const [, advice] = /"openssl req -x509 (.*?)"/.exec(await send("") ?? "")!;
  assert.equal(await send(advice!), null);
});

Deno.test("the environment selects a proxy by scheme, except for the hosts in no_proxy", () => {
  using _variables = environment({
    http_proxy: "",
    https_proxy: "ha:a%40@secure:3128",
    all_proxy: "socks5://any:1080",
    no_proxy: "One.test, .two.test,192.0.2.0/25,2001:db8::1",
  });
  const proxyOf = (url: string) => defaultProxy(new URL(url));
  const basicAuth = { username: "ha", password: "a@" };
  assert.deepEqual(proxyOf("https://x.test"), { url: "http://secure:3128", basicAuth });
  for (const host of ["one.test", "a.one.test:81", "two.test", "192.0.2.127", "[2001:db8::1]"]) {
    assert.equal(proxyOf(`http://${host}`), null, host);
  }
  for (const host of ["none.test", "192.0.2.128", "[2001:db8::2]"]) {
    assert.deepEqual(proxyOf(`http://${host}`), { url: "socks5://any:1080" }, host);
  }
});

Deno.test("a network in no_proxy covers only its own family, and a malformed one nothing", () => {
  for (
    const [no_proxy, host, isExempt] of [
      ["2001:db8::/32", "[2001:db8:1::1]", true],
      ["2001:db8::/32", "[2001:db9::1]", false],
      ["192.0.2.77/24", "192.0.2.1", true],
      ["192.0.2.1/99", "192.0.2.1", true],
      ["192.0.2.1/99", "192.0.2.2", false],
      ["0.0.0.0/0", "192.0.2.1", true],
      ["::/0", "192.0.2.1", false],
      ["192.0.2.0/x,192.0.2,192.0.2.01,192.0.2.0/", "192.0.2.1", false],
      ["fe80::1%eth0", "[fe80::1]", false],
    ] as const
  ) {
    using _variables = environment({ http_proxy: "proxy:3128", no_proxy });
    assert.equal(defaultProxy(new URL(`http://${host}`)) === null, isExempt, no_proxy);
  }
});

Deno.test("a proxy variable in capitals takes precedence, and gains no port", () => {
  using _variables = environment({ http_proxy: "lower:3128", no_proxy: "" });
  Deno.env.set("HTTP_PROXY", "upper");
  assert.deepEqual(defaultProxy(new URL("http://x.test")), { url: "http://upper" });
});

testWith("openssl")("TLS verifies the host name, directly and through a proxy", async () => {
  // Breaks when the address replaces the name, or the login of the proxy reaches the server.
  await using files = new Recipient();
  using _variables = environment({ no_proxy: "*" });
  await sh(
    files.directory,
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=hook -keyout key " +
      "-out cert -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE 2>&1",
  );
  const read = (name: string) => Deno.readTextFileSync(`${files.directory}/${name}`);
  const local = { hostname: "127.0.0.1", port: 0 };
  const secure = { ...local, key: read("key"), cert: read("cert") };
  await using server = Deno.serve(
    { ...secure, onListen() {} },
    ({ headers }) => new Response("", { status: headers.has("proxy-authorization") ? 400 : 200 }),
  );
  const { port } = server.addr;
  for (const scheme of [null, "http", "https"]) {
    using listener = scheme === "https" ? Deno.listenTls(secure) : Deno.listen(local);
    const proxy = scheme ? `proxy = "${scheme}://ha:SECRET@localhost:${listener.addr.port}"` : "";
    for (const [host, expected] of [["localhost", /^null$/], ["127.0.0.1", /must list/]] as const) {
      const head = scheme && tunnel(listener, port);
      const text = textWith(
        `https://${host}:${port}`,
        `ca_file = "${files.directory}/cert"\n${proxy}`,
      );
      assert.match(String(await sendTest(configOf(text), "hook", "a")), expected);
      if (head) {
        assert.match(await head, RegExp(`^CONNECT ${host}:${port} [^]*${btoa("ha:SECRET")}`));
      }
    }
  }
});

/** Relays one connection to a local port, and returns its CONNECT request. */
async function tunnel(listener: Deno.Listener, port: number): Promise<string> {
  using client = await listener.accept();
  using server = await Deno.connect({ hostname: "127.0.0.1", port });
  const head = new Uint8Array(4096);
  await client.read(head);
  await client.write(new TextEncoder().encode("HTTP/1.1 200 OK\r\n\r\n"));
  await Promise.allSettled([
    client.readable.pipeTo(server.writable),
    server.readable.pipeTo(client.writable),
  ]);
  return new TextDecoder().decode(head);
}
