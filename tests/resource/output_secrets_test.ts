/** Checks that the output that explains a failure reveals no password. */
import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { maskSecrets } from "../../src/resource/output_secrets.ts";
import { GroupRunner } from "../../src/resource/runner/group_runner.ts";
import { diffLines } from "../config/diff_lines.ts";
import { testContext, withDirectory } from "./fixtures.ts";

function configWith(resource: string) {
  const { config, problems } = parseConfig(
    `cluster.name = "c"
    nodes.a.links = ["udp://127.0.0.1:6940"]
    nodes.b.links = ["udp://127.0.0.2:6940"]
    nodes.c.links = ["udp://127.0.0.3:6940"]
    groups.web.resources = [{ ${resource} }]`,
    "bascule.toml",
  );
  return config ?? assert.fail(JSON.stringify(problems));
}

Deno.test("passwords are masked in output, and ordinary errors are not", () => {
  const resource = {
    id: "x",
    environment: { PW: "hunter2", PASSWORD_FILE: "/etc/app", USE_TOKEN: "1" },
    parameters: { test_passwd: "two words" },
  };
  const lines = [
    ["to postgres://app:p@ss@db/x", "to postgres://…@db/x"],
    ["PGPASSWORD=abc --api-key='a b' user=app", "PGPASSWORD=… --api-key=… user=app"],
    ['{"token": "a\\"b", "n": 1}', '{"token": …, "n": 1}'],
    ["hunter2 and password=two words", "… and password=…"],
    ["/etc/passwd: denied, /etc/app, bypass=1, http://host/a@b"],
  ];
  for (const [line = "", masked = line] of lines) assert.equal(maskSecrets(line, resource), masked);
});

withDirectory("neither a failure nor its events reveal the password of a service", async (dir) => {
  const fails = '["/bin/sh", "-c", "echo tried $PW; echo refused $PW; exit 1"]';
  const kinds = [
    `"process", command = ${fails}`,
    `"command", start = ${fails}, stop = ["/bin/true"]`,
  ];
  for (const kind of kinds) {
    const settings = `kind = ${kind}, name = "x", restarts = 0, environment = { PW = "hunter2" }`;
    const group = configWith(settings).groups[0]!;
    const said: unknown[] = [];
    const say = (...all: unknown[]) => void said.push(all);
    const stopped = Promise.withResolvers<unknown>();
    const failure = Promise.withResolvers<unknown>();
    const failed = (...all: unknown[]) => failure.resolve(all);
    const context = testContext({ instance: dir, configured: () => group.resources[0], log: say });
    const runner = new GroupRunner(group, { ...context, guard: undefined }, {
      ...{ started: say, failureResolved: say, note: say },
      ...{ failed, startFailed: failed, stopped: stopped.resolve },
    });
    runner.start({ version: 1, epoch: 7, owner: null, volumes: {} });
    const reported = JSON.stringify(await failure.promise);
    runner.stop({ epoch: 7, forced: false });
    await stopped.promise;
    assert.match(reported, /tried …/);
    assert.doesNotMatch(reported + JSON.stringify(said), /hunter2/);
  }
});

Deno.test("a change of a resource holds no secret, however it is worded", () => {
  // `bascule report` relies on this.
  const resources = [
    'kind = "process", name = "x", command = ["/bin/x", "PW"], environment = { A = "PW" }',
    'kind = "ocf", agent = "heartbeat:mysql", parameters = { a = "PW" }',
    'kind = "mount", path = "/mnt", device = "/dev/sdz", options = "password=PW"',
  ];
  for (const resource of resources) {
    const having = (secret: string) => configWith(resource.replaceAll("PW", secret));
    const changes = diffLines(having("hunter1"), having("hunter2"), "a");
    assert.equal(changes.live.length, 1);
    assert.doesNotMatch(JSON.stringify(changes), /hunter/);
  }
});
