import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { ScriptArguments } from "../../src/status/script_arguments.ts";
import { configOf, edited } from "../config/sample.ts";

const IP = '"ip:192.0.2.3/24"';

function withScripts(...lines: string[]) {
  return configOf(edited([IP, lines.map((line) => JSON.stringify(`heartbeat:${line}`)).join()]));
}

Deno.test("the arguments of Heartbeat scripts are replaced by a number", () => {
  const secrets = new ScriptArguments()
    .learn(withScripts("Db::a", 'Db::a::two "$& words', "IPaddr::192.0.2.7/24", "nginx"));
  const cases = [
    ["heartbeat:Db::a: exited", "heartbeat:Db#1: exited"],
    ['stopped heartbeat:Db::a::two "$& words, which', "stopped heartbeat:Db#2, which"],
    ["heartbeat:Db::a::unknown: exited", "heartbeat:Db::…: exited"],
    ["heartbeat:Old::x:y,z and heartbeat:Old::q", "heartbeat:Old::… and heartbeat:Old::…"],
    ["heartbeat:IPaddr::192.0.2.7/24", "heartbeat:IPaddr::192.0.2.7/24"],
    ["heartbeat:nginx: no heartbeat: x", "heartbeat:nginx: no heartbeat: x"],
  ];
  for (const [text, hidden] of cases) {
    assert.equal(secrets.hide(text), hidden);
    assert.equal(secrets.hide(hidden), hidden);
  }
});

Deno.test("the numbers that replace script arguments stay the same when the configuration changes", () => {
  const secrets = new ScriptArguments().learn(withScripts("Db::a")).learn(withScripts("Db::b"));
  const data = { "heartbeat:Db::a": [{ id: "heartbeat:Db::b", since: null, limit: Infinity }] };
  const hidden = secrets.hide(data);
  assert.deepEqual(hidden, {
    "heartbeat:Db#1": [{ id: "heartbeat:Db#2", since: null, limit: Infinity }],
  });
  assert.deepEqual(secrets.restoreIds(hidden), data);
});

Deno.test("errors in the configuration file do not quote passwords", () => {
  const process = 'kind = "process", name = "p"';
  for (
    const resource of [
      `{ ${process}, command = "/bin/db -p hunter2" }`,
      `{ ${process}, command = "PASSWORD=hunter2 /bin/db" }`,
      `{ ${process}, command = ["/bin/db"], health = " /bin/ask hunter2" }`,
      `{ ${process}, command = ["/bin/db"], environment = "PASSWORD=hunter2" }`,
      '{ kind = "heartbeat", script = "Db", args = "hunter2" }',
      '{ kind = "mount", path = "/srv", options = "ro, password=hunter2" }',
      '"Db::admin::hunter2"',
      '"heartbeat:Db::hunter2", "heartbeat:Db::hunter2"',
    ]
  ) {
    const { problems } = parseConfig(edited([IP, resource]), "");
    assert.ok(problems.length > 0, resource);
    const logged = new ScriptArguments().hide(problems.map(({ message }) => message).join("\n"));
    assert.doesNotMatch(logged, /hunter2/);
  }
});
