/** Requests to real database servers, which must neither log them as errors nor block the node. */
import assert from "node:assert/strict";
import { Prober } from "../../../src/agent/endpoints/prober.ts";
import { EndpointObserver } from "../../../src/status/endpoints/observer.ts";
import { parseServiceUrl } from "../../../src/config/groups/endpoint.ts";
import { requestEndpoint } from "../../../src/resource/health/request.ts";
import { BIN } from "../../e2e/database.ts";
import { must, run } from "../../e2e/network.ts";
import { long } from "../../long.ts";
import { withDirectory } from "../fixtures.ts";
import { until } from "../../wait.ts";

const PATIENCE = 120_000;

/** Runs a server until the end of the block. Its output goes to the file `log`. */
function serve(directory: string, ...command: string[]) {
  const child = new Deno.Command("sh", {
    args: ["-c", 'exec "$@" >>log 2>&1', "sh", ...command],
    cwd: directory,
  }).spawn();
  return {
    pid: child.pid,
    log: () => Deno.readTextFileSync(`${directory}/log`),
    async [Symbol.asyncDispose]() {
      child.kill("SIGTERM");
      await child.status;
    },
  };
}

function ask(written: string) {
  const { url, port } = parseServiceUrl(written) as { url: URL; port: number };
  const endpoint = { url: url.href, address: url.hostname, port };
  return requestEndpoint(endpoint, undefined, { timeout: PATIENCE });
}

/** Each test has a loopback address of its own, so that no other test takes its port. */
const addressOf = (number: number) => `127.${number}.${Deno.pid >> 8 & 255}.${Deno.pid & 255}`;

withDirectory(
  "PostgreSQL logs little about the requests, and shows when it is full",
  async (dir) => {
    const asOwner = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"];
    await must(["chown", "postgres", dir]);
    await must([...asOwner, `${BIN}/initdb`, "--no-sync", "-D", `${dir}/db`], PATIENCE);
    const rules = "host all postgres all trust\nhost all app all scram-sha-256\n";
    Deno.writeTextFileSync(`${dir}/db/pg_hba.conf`, rules);
    const host = addressOf(91);
    const options = ["-D", "db", "-k", "", "-F", "-h", host, "-p", "15432", "-N", "5"];
    await using server = serve(dir, ...asOwner, `${BIN}/postgres`, ...options);
    const isReady = async () => await ask(`postgresql://postgres@${host}:15432`) === null;
    await until("PostgreSQL accepts clients", isReady, { timeout: PATIENCE });
    for (const account of ["", "postgres@", "app@"]) {
      assert.equal(await ask(`postgresql://${account}${host}:15432`), null, account);
    }
    assert.equal(await ask(`postgresql://last@${host}:15432`), null, "a rejection is an answer");
    const lines = server.log().split("ready to accept connections\n")[1]!.trimEnd().split("\n");
    assert.deepEqual(lines.filter((line) => !/user "last"|system is starting up/.test(line)), []);
    // Breaks when a node that pg_hba.conf rejects writes a line to the server's log every second.
    const endpoint = { url: `postgresql://bascule@${host}/postgres`, address: host, port: 15432 };
    const observer = new EndpointObserver("b", 1);
    const prober = new Prober(observer, { endpoint });
    for (let now = 0; now <= 31_000; now += 1000) {
      prober.tick(now, "remote", true);
      await until("the result is recorded", () => {
        prober.settle(now, { connectedAt: now, blamesActive: false, hasQuorum: true, patience: 0 });
        return observer.history.spans.get("b")?.at(-1)?.end === now;
      }, { interval: 1, timeout: PATIENCE });
    }
    assert.equal(server.log().match(/user "bascule"/g)?.length, 2);
    await using clients = new AsyncDisposableStack();
    await until("the endpoint fails", async () => {
      const client = clients.use(await Deno.connect({ hostname: host, port: 15432 }));
      await client.write(new TextEncoder().encode("\0\0\0\x17\0\x03\0\0user\0postgres\0\0"));
      await client.read(new Uint8Array(1000));
      return /cannot accept clients/.test(await requestEndpoint(endpoint) ?? "");
    }, { timeout: PATIENCE });
  },
  { needsRoot: true, needs: [`${BIN}/postgres`, "setpriv"] },
);

withDirectory("Redis answers with and without a password", async (dir) => {
  for (const password of ["", "secret"]) {
    const options = ["--bind", addressOf(92), "--port", "16379", "--requirepass", password];
    await using _server = serve(dir, "redis-server", ...options, "--save", "");
    const isReady = async () => await ask(`redis://${addressOf(92)}:16379`) === null;
    await until("Redis answers", isReady, { timeout: PATIENCE });
  }
}, { needs: ["redis-server"] });

long(withDirectory)("MariaDB does not block the node, whatever its accounts are", async (dir) => {
  // MariaDB never blocks 127.0.0.1, so the script needs a network namespace.
  const script = new URL("mariadb_blocking.sh", import.meta.url).pathname;
  const request = new URL("../../../src/resource/health/request.ts", import.meta.url).href;
  const namespaces = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child"];
  const { stdout, stderr } = await run(
    [...namespaces, "bash", script, dir, Deno.execPath(), request],
    3 * PATIENCE,
  );
  assert.deepEqual(stdout.trimEnd().split("\n"), [
    "mysql, another account: admitted",
    "mysql, ed25519: admitted",
    "mysql, unix_socket: admitted",
    "mysql, anonymous: admitted",
    "tcp, anonymous: blocked",
  ], stderr);
}, { needsRoot: true, needs: ["mariadbd", "ip"] });
