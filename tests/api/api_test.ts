import assert from "node:assert/strict";
import { serveApi } from "../../src/api/api.ts";
import { AgentRefused, AgentUnreachable, request } from "../../src/api/client.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { DOCUMENT, note, RUNNING, withApi, withDirectory } from "../status/fixtures.ts";

const PROVIDER = {
  status: () => DOCUMENT,
  config: () => RUNNING,
  command: () => Promise.resolve(null),
  journal: { page: () => Promise.resolve("[]"), last: 0 },
};

withApi("the API serves the status document on a socket with mode 0600", async ({ dir, api }) => {
  assert.deepEqual(await request(dir, "GET", "/v1/status"), DOCUMENT);
  assert.equal(Deno.statSync(api.path).mode! & 0o777, 0o600);
});

withApi("200 consecutive status requests all get a response", async ({ dir }) => {
  // With a new Deno HTTP client for each request, every 26th request hung, and `status --watch`
  // reported that no agent was running.
  for (let n = 0; n < 200; n++) await request(dir, "GET", "/v1/status");
});

withApi(
  "a request that times out while it connects fails and closes its socket",
  async ({ dir }) => {
    const { timeout } = AbortSignal;
    AbortSignal.timeout = () => AbortSignal.abort();
    const late = request(dir, "GET", "/v1/status");
    AbortSignal.timeout = timeout;
    await assert.rejects(late, /did not respond within 5 s/);
  },
);

withDirectory(
  "the API recreates its socket after the runtime directory is deleted",
  async (dir) => {
    const runtime = `${dir}/run`;
    const api = serveApi(runtime, PROVIDER, { checkIntervalMs: 10 });
    try {
      for (let round = 0; round < 2; round++) {
        Deno.removeSync(runtime, { recursive: true });
        for (let left = 500; left > 0; left--) {
          await sleep(10);
          if (await request(runtime, "GET", "/v1/status").then(() => true, () => false)) break;
        }
        assert.deepEqual(await request(runtime, "GET", "/v1/status"), DOCUMENT);
      }
    } finally {
      await api.close();
    }
  },
);

withApi("the API serves metrics in the Prometheus text format", async ({ api }) => {
  const client = Deno.createHttpClient({ proxy: { transport: "unix", path: api.path } });
  try {
    const response = await fetch("http://agent/v1/metrics", { client });
    assert.match(response.headers.get("content-type")!, /^text\/plain; version=0\.0\.4/);
    assert.match(await response.text(), /^bascule_volume_primary\{volume="data"\} 1$/m);
  } finally {
    client.close();
  }
});

withApi(
  "the API returns the events after a given id, and rejects a negative id",
  async ({ dir, journal }) => {
    for (const text of ["one", "two", "three"]) journal.append(note(text));
    const answer = await request(dir, "GET", "/v1/events?after=1") as {
      events: { id: number; text: string; node: string }[];
      last: number;
    };
    assert.deepEqual(answer.events.map(({ id, text }) => `${id} ${text}`), ["2 two", "3 three"]);
    assert.equal(answer.last, 3);
    assert.equal(answer.events[0]?.node, "node1");
    await assert.rejects(request(dir, "GET", "/v1/events?after=-1"), /non-negative integer/);
  },
);

withApi(
  "the API passes a valid command to the agent, and rejects malformed commands",
  async ({ dir, commands }) => {
    const command = { type: "move", group: "web", to: "node2" };
    assert.deepEqual(await request(dir, "POST", "/v1/command", command), {});
    assert.deepEqual(commands, [command]);
    for (
      const bad of [
        { type: "reboot" },
        { type: "move" },
        { type: "move", group: "" },
        { type: "standby", node: "a", on: "yes" },
        { type: "standby", node: "a", on: true, cold: true },
        [],
        "move",
        { type: "move", group: "x".repeat(70_000) },
      ]
    ) {
      await assert.rejects(request(dir, "POST", "/v1/command", bad), (error) => {
        assert.ok(error instanceof AgentRefused);
        assert.ok(error.status === 400 || error.status === 413, `${error.status}`);
        return true;
      });
    }
    assert.equal(commands.length, 1);
  },
);

withApi(
  "a refused command returns status 409 with the cluster's reason",
  async ({ dir }) => {
    const command = { type: "cleanup", group: "web" };
    await assert.rejects(request(dir, "POST", "/v1/command", command), (error) => {
      assert.ok(error instanceof AgentRefused);
      assert.deepEqual([error.message, error.status], ["web did not fail anywhere", 409]);
      return true;
    });
  },
  () => Promise.resolve("web did not fail anywhere"),
);

withApi(
  "a command that exceeds the timeout is reported as still in progress",
  async ({ dir }) => {
    await assert.rejects(
      request(dir, "POST", "/v1/command", { type: "cleanup", group: "web" }),
      /has not finished after 0\.2 s and is still in progress/,
    );
  },
  () => new Promise(() => {}),
);

withApi("unknown paths and methods are refused", async ({ dir }) => {
  await assert.rejects(request(dir, "GET", "/v2/status"), /unknown path \/v2\/status/);
  await assert.rejects(request(dir, "POST", "/v1/status", {}), /requires GET, not POST/);
});

withDirectory("without an agent the error names the socket and the fix", async (dir) => {
  await assert.rejects(request(dir, "GET", "/v1/status"), (error) => {
    assert.ok(error instanceof AgentUnreachable);
    assert.equal(
      error.message,
      `no agent is listening on ${dir}/agent.sock. Start the agent with "systemctl start bascule" or "bascule run"`,
    );
    return true;
  });
  await assert.rejects(request(`${dir}/nowhere`, "GET", "/v1/status"), /no agent is listening/);
});

withDirectory(
  "the API replaces a dead agent's socket, but not that of a running agent",
  async (dir) => {
    const path = `${dir}/agent.sock`;
    const killed = new Deno.Command(Deno.execPath(), {
      args: [
        "eval",
        `Deno.listen({ transport: "unix", path: ${JSON.stringify(path)} }); ` +
        "Deno.kill(Deno.pid, 'SIGKILL')",
      ],
    });
    await killed.output();
    assert.ok(Deno.statSync(path).isSocket);
    await assert.rejects(request(dir, "GET", "/v1/status"), /no agent is listening/);
    const api = serveApi(dir, PROVIDER);
    try {
      assert.deepEqual(await request(dir, "GET", "/v1/status"), DOCUMENT);
      assert.throws(
        () => serveApi(dir, PROVIDER),
        /another agent is already listening on .*--runtime-dir/,
      );
      assert.deepEqual(await request(dir, "GET", "/v1/status"), DOCUMENT);
    } finally {
      await api.close();
    }
    const next = serveApi(dir, PROVIDER);
    await next.close();
  },
);

withDirectory("a socket path that is too long is rejected with a suggested fix", (dir) => {
  assert.throws(
    () => serveApi(`${dir}/${"x".repeat(100)}`, PROVIDER),
    /Choose a shorter directory/,
  );
});

withDirectory(
  "a status request to a suspended agent times out quickly with a specific error",
  async (dir) => {
    // Breaks when a status request uses the much longer timeout of commands.
    const stopped = Deno.listen({ transport: "unix", path: `${dir}/agent.sock` });
    const asked = performance.now();
    await assert.rejects(
      request(dir, "GET", "/v1/status"),
      /did not respond within 5 s\. Its process is/,
    );
    assert.ok(performance.now() - asked < 20_000);
    stopped.close();
  },
);

withDirectory(
  "the runtime directory is created with mode 0755 regardless of the umask",
  async (dir) => {
    // Breaks when the group that owns an export cannot reach its socket.
    const before = Deno.umask(0o027);
    try {
      await serveApi(`${dir}/run`, PROVIDER).close();
      assert.equal(Deno.umask(), 0o027);
    } finally {
      Deno.umask(before);
    }
    assert.equal(Deno.statSync(`${dir}/run`).mode! & 0o777, 0o755);
  },
);
