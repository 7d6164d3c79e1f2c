/** The route of a webhook: proxies, certificates, and which process sends a test. */
import assert from "node:assert/strict";
import { sendTest } from "../../src/agent/notify/test_message.ts";
import { serveApi } from "../../src/api/api.ts";
import { bascule } from "../cli/program.ts";
import { diffLines } from "../config/diff_lines.ts";
import { configOf, problemsOf, SAMPLE } from "../config/sample.ts";
import { testWith } from "../needs.ts";
import { sh } from "../shell.ts";
import { DOCUMENT, RUNNING } from "../status/fixtures.ts";
import { Recipient } from "./recipient.ts";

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
