import assert from "node:assert/strict";
import { serveApi } from "../../src/api/api.ts";
import { AgentRefused, AgentUnreachable, request } from "../../src/api/client.ts";
import { DOCUMENT, note, RUNNING, withApi, withDirectory } from "../status/fixtures.ts";

const PROVIDER = {
  status: () => DOCUMENT,
  config: () => RUNNING,
  command: () => Promise.resolve(null),
  journal: { page: () => Promise.resolve("[]"), last: 0 },
};

withApi("status is the document, over a socket for its owner alone", async ({ dir, api }) => {
  assert.deepEqual(await request(dir, "GET", "/v1/status"), DOCUMENT);
  assert.equal(Deno.statSync(api.path).mode! & 0o777, 0o600);
});

withApi("who asks again and again is answered each time", async ({ dir }) => {
  // With a client of Deno's for each, every 26th of them hung: status --watch said that no agent runs.
  for (let n = 0; n < 200; n++) await request(dir, "GET", "/v1/status");
});

withApi(
  "a request whose time is over while it connects fails and closes its socket",
  async ({ dir }) => {
    const { timeout } = AbortSignal;
    AbortSignal.timeout = () => AbortSignal.abort();
    const late = request(dir, "GET", "/v1/status");
    AbortSignal.timeout = timeout;
    await assert.rejects(late, /did not respond within 5 s/);
  },
);

withDirectory("a socket that somebody removed, directory and all, is made anew", async (dir) => {
  const runtime = `${dir}/run`;
  const api = serveApi(runtime, PROVIDER, { lookEvery: 10 });
  try {
    for (let round = 0; round < 2; round++) {
      Deno.removeSync(runtime, { recursive: true });
      for (let left = 500; left > 0; left--) {
        await new Promise((resolve) => setTimeout(resolve, 10));
        if (await request(runtime, "GET", "/v1/status").then(() => true, () => false)) break;
      }
      assert.deepEqual(await request(runtime, "GET", "/v1/status"), DOCUMENT);
    }
  } finally {
    await api.close();
  }
});

withApi("metrics are text that a collector takes", async ({ api }) => {
  const client = Deno.createHttpClient({ proxy: { transport: "unix", path: api.path } });
  try {
    const response = await fetch("http://agent/v1/metrics", { client });
    assert.match(response.headers.get("content-type")!, /^text\/plain; version=0\.0\.4/);
    assert.match(await response.text(), /^bascule_volume_primary\{volume="data"\} 1$/m);
  } finally {
    client.close();
  }
});

withApi("events come after an id", async ({ dir, journal }) => {
  for (const text of ["one", "two", "three"]) journal.append(note(text));
  const answer = await request(dir, "GET", "/v1/events?after=1") as {
    events: { id: number; text: string; node: string }[];
    last: number;
  };
  assert.deepEqual(answer.events.map(({ id, text }) => `${id} ${text}`), ["2 two", "3 three"]);
  assert.equal(answer.last, 3);
  assert.equal(answer.events[0]?.node, "node1");
  await assert.rejects(request(dir, "GET", "/v1/events?after=-1"), /non-negative integer/);
});

withApi("a command is checked, carried out and answered", async ({ dir, commands }) => {
  const command = { type: "move", group: "web", to: "node2" };
  assert.deepEqual(await request(dir, "POST", "/v1/command", command), {});
  assert.deepEqual(commands, [command]);
  for (
    const bad of [
      { type: "reboot" },
      { type: "move" },
      { type: "move", group: "" },
      { type: "standby", node: "a", on: "yes" },
      { type: "standby", node: "a", on: true, force: true },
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
});

withApi(
  "a refused command gives the cluster's reason",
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
  "a command that takes too long is answered all the same",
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
  "a socket that a dead agent left is replaced; a living agent's is not",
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

withDirectory("a path too long for a socket says so", (dir) => {
  assert.throws(
    () => serveApi(`${dir}/${"x".repeat(100)}`, PROVIDER),
    /Choose a shorter directory/,
  );
});

withDirectory(
  "an agent that is stopped is told from one that is not there, and soon",
  async (dir) => {
    // Breaks when somebody who asks for the status waits as long as a command may take.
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

withDirectory("all may enter a runtime directory that is made under any umask", async (dir) => {
  // Breaks when the group that an export names does not get to its socket.
  const before = Deno.umask(0o027);
  try {
    await serveApi(`${dir}/run`, PROVIDER).close();
    assert.equal(Deno.umask(), 0o027);
  } finally {
    Deno.umask(before);
  }
  assert.equal(Deno.statSync(`${dir}/run`).mode! & 0o777, 0o755);
});
