/** The scripts and processes that keepalived tracks. */

import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { checksOn } from "../../src/config/constraints/check_results.ts";
import { importConfiguration } from "../../src/import/import.ts";
import { NOWHERE } from "./importing.ts";
import { testWith } from "../needs.ts";

/** Imports one file for each body of the definition, with `script` as the text of `/opt/c`. */
function tracked(kind: "script" | "process", bodies: readonly string[], script?: string) {
  const files = bodies.map((body, index) => ({
    name: `${index}`,
    text: `${kind === "script" ? "vrrp_script" : "vrrp_track_process"} c {\n${body}\n}
      vrrp_instance V {\nunicast_src_ip 10.0.0.${index + 1}\npriority ${100 - index}
      virtual_ipaddress {\n10.0.0.9\n}\ntrack_${kind} {\nc\n}\n}`,
  }));
  const scriptAt = (path: string) => path === "/opt/c" ? script : undefined;
  const { text, summary } = importConfiguration(files, { ...NOWHERE, scriptAt }, {
    survivor: true,
  }, true);
  const config = parseConfig(text, "").config!;
  const checks = config.nodes.flatMap(({ name }) => checksOn(config, name)).filter((check) =>
    "command" in check
  );
  return { checks, uses: config.groups[0]!.checks, notes: summary.join(" ").replace(/ +/g, " ") };
}

Deno.test("import: each node keeps the command of its check", () => {
  for (
    const [kind, bodies] of [
      ["script", ['script "/opt/c b"', 'script "/opt/c a"']],
      ["process", ["process b", "process a"]],
    ] as const
  ) {
    const { checks, notes } = tracked(kind, bodies);
    assert.deepEqual(checks.map(({ command }) => command.at(-1)), ["b", "a"]);
    assert.doesNotMatch(notes, /all nodes|no translation/);
  }
  const { checks } = tracked("script", ["script /opt/c", ""]);
  assert.deepEqual(checks.map(({ command }) => command), [["/opt/c"], ["/bin/true"]]);
});

Deno.test("import: a script that depends on keepalived is reported", () => {
  // Breaks when a script that stops keepalived silently becomes a check that always passes.
  const notes = (command: string, script?: string) =>
    tracked("script", Array(2).fill(`script "${command}"`), script).notes;
  for (
    const line of [
      "test -e /x || systemctl stop keepalived.service",
      "echo down; killall keepalived",
      "/etc/init.d/keepalived stop",
      "kill $(cat /run/keepalived.pid)",
      "UNIT=keepalived",
    ]
  ) {
    assert.match(notes(line), /the command operates or tests keepalived/);
    for (const call of ["/opt/c 80", "/bin/bash -e /opt/c"]) {
      assert.match(notes(call, `#!/bin/sh\n${line}\n`), /line 2 of \/opt\/c operates/);
    }
  }
  const harmless =
    "# stop keepalived\nps >/etc/keepalived/x\nlogger -t keepalived stop\nD=/var/log/keepalived";
  assert.doesNotMatch(notes("/opt/c /var/x", harmless), /Stopping keepalived/);
  assert.doesNotMatch(notes("/usr/bin/killall -0 nginx"), /Stopping keepalived/);
  assert.match(notes("/opt/c"), /\/opt\/c, which the import could not read/);
});

Deno.test("import: a check that only tests keepalived is to be removed", () => {
  // Breaks when the advice keeps a required check that can never pass.
  const notes = (script: string) => tracked("script", Array(2).fill("script /opt/c"), script).notes;
  for (
    const script of [
      "killall -0 keepalived",
      "systemctl is-active keepalived",
      "pidof nginx && pidof keepalived",
      "kill -0 $(cat /run/keepalived.pid)",
      "test -e /run/keepalived.pid",
    ]
  ) {
    assert.match(
      notes(script),
      /line 1 of \/opt\/c tests keepalived.* remove the check if/,
      script,
    );
    assert.doesNotMatch(notes(script), /nonzero/, script);
  }
  const stops = notes("pid=$(pidof keepalived)\npidof nginx || kill $pid");
  assert.match(stops, /must exit with a nonzero status/);
  assert.doesNotMatch(stops, /remove the check/);
});

Deno.test("import: a tracked process keeps its weight and its delays", () => {
  const result = (body: string) => tracked("process", Array(2).fill(`process p\n${body}`));
  assert.deepEqual(result("").uses, [{ name: "c" }]);
  const { checks: [check], uses, notes } = result("weight -20\ndelay 1\nterminate_delay 2.5");
  assert.deepEqual([check!.fall, check!.rise, uses], [4, 2, [{ name: "c", weight: 20 }]]);
  assert.doesNotMatch(notes, /all nodes|no translation/);
  const [reversed] = result("weight 0 reverse\nterminate_delay 2").checks;
  assert.deepEqual([reversed!.invert, reversed!.fall, reversed!.rise], [true, 1, 3]);
});

testWith("pgrep")("import: the check of a process matches as keepalived does", async () => {
  const directory = Deno.makeTempDirSync();
  const name = `s+${directory.slice(-8)}`;
  const path = `${directory}/${name}`;
  Deno.symlinkSync("/bin/sleep", path);
  const child = new Deno.Command(path, { args: ["300", "45"] }).spawn();
  const cases = [
    [name, true],
    [name.slice(0, -1), false],
    [`${name}\nquorum 2`, false],
    [`${name}\nquorum_max 0`, false],
    [`${name}x\nquorum_max 0`, true],
    [`${name}\nfull_command`, false],
    [`${path}\nfull_command\nquorum_max 1`, true],
    [`${path}\nparam_match`, false],
    [`${path} 300 45`, true],
    [`${path} 300`, false],
    [`${path} 300\nparam_match partial`, true],
    [`${path} 30\nparam_match partial`, false],
    [`${path} 30\nparam_match initial`, true],
  ] as const;
  try {
    for (const [body, passes] of cases) {
      const [program, ...args] =
        tracked("process", Array(2).fill(`process ${body}`)).checks[0]!.command;
      assert.equal((await new Deno.Command(program!, { args }).output()).success, passes, body);
    }
  } finally {
    child.kill();
    await child.status;
    Deno.removeSync(directory, { recursive: true });
  }
});
