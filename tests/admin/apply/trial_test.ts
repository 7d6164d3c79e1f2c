/** The tests of changed scripts and new checks that precede every step. */
import assert from "node:assert/strict";
import { flawOf } from "../../../src/admin/apply/host/script_flaws.ts";
import { tryStaged } from "../../../src/admin/apply/host/trial.ts";
import { groupsUsing } from "../../../src/admin/apply/plan/changed_files.ts";
import { configOf } from "../../config/sample.ts";
import { testWith } from "../../needs.ts";

const CONFIG = configOf(`[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
checks = ["gw"]
resources = [{ kind = "process", name = "job", command = ["/opt/job"] }]
[groups.mail]
checks = ["closed", "role"]
resources = [{ kind = "process", name = "mail", command = ["sh", "/opt/mail"] }]
[checks]
gw = { command = ["/opt/gw"] }
closed = { command = ["/opt/gw"], invert = true }
role = { command = ["/opt/gw"], expect = "one" }
[hooks.announce]
on = ["active"]
command = ["/opt/announce"]
`);

async function withScript<T>(text: string, mode: number, use: (path: string) => Promise<T>) {
  const path = await Deno.makeTempFile({ prefix: "bascule-script-" });
  try {
    await Deno.writeTextFile(path, text, { mode });
    return await use(path);
  } finally {
    await Deno.remove(path);
  }
}

Deno.test("a group is affected by the scripts of its resources and checks", () => {
  const users = (path: string) => groupsUsing(CONFIG, [path]);
  assert.deepEqual(["/opt/job", "/opt/gw", "/opt/announce"].map(users), [
    ["web"],
    ["web", "mail"],
    [],
  ]);
});

// Breaks when a script that cannot run is installed on all nodes, or a sound one is refused.
testWith("bash", "python3")("the mode, interpreter and syntax of a script are tested", async () => {
  const cases: [path: string, text: string, mode: number, flaw: RegExp][] = [
    ["/opt/job", "#!/bin/sh\nexit 1\n", 0o755, /^null$/],
    ["/opt/job", "#!/bin/sh\ncase x in esca\n", 0o755, /syntax error: \/opt\/job/],
    ["/opt/job", "#!/bin/sh\n", 0o644, /not executable/],
    ["/opt/job", "#!/bin/sh\r\n", 0o755, /Windows line endings/],
    ["/opt/job", "#!/bin/shh\n", 0o755, /interpreter \/bin\/shh/],
    ["/opt/job", "#!/etc/passwd\n", 0o755, /interpreter \/etc\/passwd, which is not executable/],
    ["/opt/job", "#!/usr/bin/env pyhton\n", 0o755, /interpreter pyhton/],
    ["/opt/job", "#!/usr/bin/env -S sh -e\n", 0o755, /^null$/],
    ["/opt/job", "#!/usr/bin/env bash\nshopt -s extglob\nls !(a)\n", 0o755, /^null$/],
    ["/opt/job", "#!/usr/bin/env python3\nraise SystemExit(1)\n", 0o755, /^null$/],
    ["/opt/job", "#!/usr/bin/env python3\nif x\n", 0o755, /line 2.*SyntaxError/],
    ["/opt/mail", "exit 1\n", 0o644, /^null$/],
    ["/opt/mail", "if true\n", 0o644, /syntax error/],
    ["/opt/announce", "#!/bin/sh\nfi\n", 0o755, /syntax error/],
  ];
  for (const [path, text, mode, flaw] of cases) {
    assert.match(`${await withScript(text, mode, (file) => flawOf(CONFIG, path, file))}`, flaw);
  }
});

// Breaks when a check runs with the script that the node still has, or a role counts as a fault.
Deno.test("a check is tried with its new script", async () => {
  const probe = { action: "run-checks", names: ["gw", "closed", "role"] } as const;
  const failing = (code: number) =>
    withScript(
      `#!/bin/sh\nexit ${code}\n`,
      0o755,
      async (file) =>
        (await tryStaged(probe, CONFIG, "a", new Map([["/opt/gw", file]]))).map(Boolean),
    );
  assert.deepEqual(await failing(0), [false, true, false]);
  assert.deepEqual(await failing(1), [true, false, false]);
});

// Breaks when a witness must install the interpreter of a script that it never runs.
Deno.test("a fence script is not tested on a witness", async () => {
  const fence = [{ command: ["/opt/fence"], timeout: 1000 }];
  const config = { ...CONFIG, nodes: CONFIG.nodes.map((node) => ({ ...node, fence })) };
  const probe = { action: "test-scripts", paths: ["/opt/fence"] } as const;
  await withScript("#!/bin/missing\n", 0o755, async (file) => {
    const staged = new Map([["/opt/fence", file]]);
    assert.match((await tryStaged(probe, config, "a", staged))[0]!, /interpreter/);
    assert.deepEqual(await tryStaged(probe, config, "w", staged), [null]);
  });
});

// Breaks when an interpreter is sought in the wrong directory, or taken from another script.
Deno.test("the interpreter of a script is that of its own command", async () => {
  const config = configOf(`[cluster]
name = "web"
quorum = "survivor"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
[groups.web]
resources = [
  { kind = "process", name = "a", command = [".venv/bin/python", "run"], directory = "/opt/a" },
]
[groups.mail]
resources = [
  { kind = "process", name = "b", command = ["/missing/python", "/opt/b/job"] },
  { kind = "process", name = "c", command = ["/opt/c/job"] },
]`);
  await withScript("#!/bin/sh\n", 0o755, async (file) => {
    assert.equal(await flawOf(config, "/opt/a/run", file), null);
    assert.match((await flawOf(config, "/opt/b/job", file))!, /interpreter/);
    assert.equal(await flawOf(config, "/opt/c/job", file), null);
  });
});
