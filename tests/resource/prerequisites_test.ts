/** Tests which missing prerequisites a passive node reports. */
import assert from "node:assert/strict";
import { findingsOf, missingPrerequisite } from "./checks.ts";
import { configOf, edited } from "../config/sample.ts";

function resourcesOf(...resources: string[]) {
  const { groups } = configOf(edited(
    ['"ip:192.0.2.3/24"', resources.join(", ")],
    ['size = "20GiB"', 'size = "20GiB"\ndevice = "/dev/nbd0"'],
    ['  "volume:logs",\n', ""],
  ));
  return groups[0]!.resources;
}

function lack(...resources: string[]): Promise<string | null> {
  return missingPrerequisite(resourcesOf(...resources), "a");
}

const SCRIPT = '{ kind = "command", name = "fs", start = ["/bin/true"], stop = ["/bin/true"] }';
const APP = '{ kind = "process", name = "app", command = ["/srv/none/app"] }';

Deno.test("a missing program or user is reported", async () => {
  assert.match(await lack(APP) ?? "", /^process:app: cannot find the executable \/srv\/none\/app/);
  const asNobody = '{ kind = "process", name = "app", command = ["/bin/true"], user = "no-such" }';
  assert.match(await lack(asNobody) ?? "", /user no-such does not exist/);
});

Deno.test("a missing program is not reported if an earlier mount or script may provide it", async () => {
  // Breaks when every passive node warns about files that are on the volume.
  for (const before of ['"mount:/srv"', SCRIPT]) assert.equal(await lack(before, APP), null);
});

Deno.test("the other refusals of a start are found in advance", async () => {
  // Breaks when the forecast promises a failover that the passive node then refuses.
  for (
    const [resource, why] of [
      ['"mount:/srv/none"', /directory \/srv\/none does not exist/],
      ['{ kind = "mount", path = "/srv", bind = "/none" }', /the source \/none does not exist/],
      ['{ kind = "process", name = "p", command = ["no-such"] }', /the executable no-such/],
      [
        '{ kind = "process", name = "p", command = ["true"], directory = "/none" }',
        /the directory \/none does not exist/,
      ],
    ] as const
  ) assert.match(await lack(resource) ?? "", why);
});

Deno.test("a mount point that is in use counts only on a passive node", async () => {
  // Breaks when the active node reports its own mount, or the passive node misses a foreign one.
  const resources = resourcesOf('"mount:/srv"').map((each) => ({ ...each, path: "/proc" }));
  assert.equal(await missingPrerequisite(resources, "a"), null);
  const passive = await missingPrerequisite(resources, "a", { runsElsewhere: () => true });
  assert.match(passive ?? "", /is mounted on \/proc/);
});

/** Runs a test that installs resource agents, each with one further action and a script. */
async function withAgents(
  test: (install: (name: string, action: string, script?: string) => void) => Promise<void>,
): Promise<void> {
  const root = Deno.makeTempDirSync();
  const folder = `${root}/resource.d/heartbeat`;
  Deno.mkdirSync(folder, { recursive: true });
  Deno.env.set("OCF_ROOT", root);
  try {
    await test((name, action, script = "") => {
      const metadata = `[ $1 = meta-data ] && exec echo '<action name="${action}"/>'`;
      Deno.writeTextFileSync(`${folder}/${name}`, `#!/bin/sh\n${metadata}\n${script}`, {
        mode: 0o755,
      });
    });
  } finally {
    Deno.env.delete("OCF_ROOT");
    Deno.removeSync(root, { recursive: true });
  }
}

Deno.test("an upgrade that makes a resource agent promotable is noticed", () =>
  withAgents(async (install) => {
    // Breaks when metadata is cached beyond an upgrade, or portblock 4.17 is refused.
    install("Thing", "start");
    assert.equal(await lack('"ocf:heartbeat:Thing"'), null);
    install("Thing", "promote");
    assert.match(await lack('"ocf:heartbeat:Thing"') ?? "", /is promotable/);
    install("portblock", "promote");
    assert.equal(await lack('"ocf:heartbeat:portblock"'), null);
  }));

Deno.test("a program that a resource agent misses on the passive node is reported", () =>
  withAgents(async (install) => {
    // Breaks when a package is installed only on the active node, or a program on the volume counts.
    const reason = "ocf-exit-reason:Setup problem: couldn't find command: /srv/none";
    install("Thing", "start", `echo "${reason}" >&2; exit 5`);
    const passive = (...before: string[]) =>
      missingPrerequisite(resourcesOf(...before, '"ocf:heartbeat:Thing"'), "a", {
        runsElsewhere: () => true,
      });
    assert.match(await passive() ?? "", /cannot find the executable \/srv\/none/);
    assert.equal(await passive('"mount:/srv"'), null);
    install("Thing", "start", `echo "${reason.replace("/srv", "/opt")}" >&2; exit 5`);
    assert.equal(await passive(SCRIPT), null);
  }));

Deno.test("check reports a resource agent that needs Pacemaker", () =>
  withAgents(async (install) => {
    install("ethmonitor", "start");
    const agent = resourcesOf('"ocf:heartbeat:ethmonitor"').find(({ kind }) => kind === "ocf")!;
    assert.match((await findingsOf(agent)).join(), /needs a running Pacemaker/);
  }));

Deno.test("a path that reaches the group's storage indirectly is not reported", async () => {
  // Breaks when a healthy passive node blocks a push, an update or a move away from a battery.
  const root = Deno.makeTempDirSync();
  const app = (directory: string) =>
    `{ kind = "process", name = "app", command = ["./run"], directory = "${directory}" }`;
  try {
    const links = { www: "/srv/none", current: "www/1", loop: "loop", other: "/none" };
    for (const [name, target] of Object.entries(links)) Deno.symlinkSync(target, `${root}/${name}`);
    assert.equal(await lack('"mount:/srv"', app(`${root}/current/bin`)), null);
    for (const name of ["loop", "other"]) {
      assert.notEqual(await lack('"mount:/srv"', app(`${root}/${name}`)), null);
    }
    assert.equal(await lack(SCRIPT, app("/opt/none")), null);
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});
