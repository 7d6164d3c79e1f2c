import assert from "node:assert/strict";
import type { OcfResource } from "../../src/config/types.ts";
import { findingsOf } from "./checks.ts";
import { OcfKind } from "../../src/resource/kinds/ocf.ts";
import { parseMetadata, readMetadata } from "../../src/resource/kinds/ocf_metadata.ts";
import { namespaceTest } from "./agent_namespace.ts";
import { abortAfter, never, testContext, TIMES, withDirectory } from "./fixtures.ts";

const AGENTS = "/usr/lib/ocf/resource.d/heartbeat";

function config(agent: string, change: Partial<OcfResource> = {}): OcfResource {
  return {
    kind: "ocf",
    id: "ocf:thing",
    ...TIMES,
    monitorInterval: 4_000,
    provider: "heartbeat",
    agent,
    name: "thing",
    parameters: {},
    checkLevel: 0,
    ...change,
  };
}

/** Registers a test with a custom resource agent, `test:Thing`, in a private OCF root. */
function withAgent(name: string, text: string, body: (dir: string) => Promise<void>): void {
  withDirectory(name, async (dir) => {
    const agents = `${dir}/resource.d/test`;
    await Deno.mkdir(agents, { recursive: true });
    const head = `#!/bin/sh\ndir=${dir}\n`;
    await Deno.writeTextFile(`${agents}/Thing`, `${head}${text}\n`, { mode: 0o755 });
    const before = Deno.env.get("OCF_ROOT");
    Deno.env.set("OCF_ROOT", dir);
    try {
      await body(dir);
    } finally {
      if (before === undefined) Deno.env.delete("OCF_ROOT");
      else Deno.env.set("OCF_ROOT", before);
    }
  });
}

const THING = { provider: "test" } as const;

withAgent(
  "a vanished resource agent confirms no stop, and a stop keeps the defaults of its start",
  `case $1 in
meta-data) [ ! -e $dir/mute ] && echo '<parameter name="file" required="1"><content default="up"/>' ;;
start) touch $dir/$OCF_RESKEY_file ;;
stop) rm -f $dir/\${OCF_RESKEY_file:-other} ;;
monitor) [ -e $dir/\${OCF_RESKEY_file:-other} ] || exit 7 ;;
esac`,
  async (dir) => {
    const path = `${dir}/resource.d/test/Thing`;
    const create = () => new OcfKind(config("Thing", THING), testContext({ runtimeDir: dir }));
    const starter = create();
    await starter.start(never());
    const adopter = create();
    adopter.inherit();
    await adopter.start(never());
    Deno.renameSync(path, `${dir}/away`);
    assert.equal((await create().leftover(never())).state, "failed");
    for (const kind of [starter, adopter]) {
      for (const forced of [false, true]) await assert.rejects(kind.stop(never(), forced));
    }
    Deno.copyFileSync(`${dir}/away`, path);
    Deno.writeTextFileSync(`${dir}/mute`, "");
    await adopter.stop(never(), false);
    assert.throws(() => Deno.statSync(`${dir}/up`), Deno.errors.NotFound);
  },
);

/** Registers a test that requires the Debian package resource-agents. */
function packageTest(name: string, body: (dir: string) => Promise<void>): void {
  let there = false;
  try {
    there = Deno.statSync(`${AGENTS}/Dummy`).isFile;
  } catch {
    // The missing package is reported below.
  }
  if (there) withDirectory(name, body);
  else Deno.test.ignore(`not run here (needs resource-agents): ${name}`, () => {});
}

packageTest(
  "the resource agent Dummy is started, monitored and stopped, and repeating an action is harmless",
  async (dir) => {
    const parameters = { state: `${dir}/state` };
    const context = testContext();
    const kind = new OcfKind(config("Dummy", { parameters }), context);
    const { state, reason } = await kind.monitor(never());
    assert.equal(state, "stopped");
    assert.equal(reason, "not running: No process state file found (exit code 7 of monitor)");
    for (let twice = 0; twice < 2; twice++) await kind.start(never());
    assert.ok((await Deno.stat(parameters.state)).isFile);
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    for (let twice = 0; twice < 2; twice++) {
      assert.deepEqual(await kind.stop(never(), false), { clean: true });
    }
    await assert.rejects(Deno.stat(parameters.state), Deno.errors.NotFound);
  },
);

packageTest("the resource agent Delay is killed when its start times out", async () => {
  const parameters = { startdelay: "30", stopdelay: "0", mondelay: "0" };
  const kind = new OcfKind(config("Delay", { parameters }), testContext());
  const limit = abortAfter(500);
  await assert.rejects(kind.start(limit.signal), /Delay start was killed after \d+\.\d s/);
  limit.clear();
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
});

packageTest("the meta-data of agents that are installed can be read", async () => {
  for (const name of ["Dummy", "Filesystem", "IPaddr2", "apache", "exportfs", "pgsql"]) {
    const { parameters, timeouts } = await readMetadata(config(name), never());
    assert.ok(parameters.length > 1, name);
    assert.ok(parameters.every(({ name }) => /^\w+$/.test(name)), name);
    for (const action of ["start", "stop", "monitor"]) {
      assert.ok(timeouts[action]! >= 10_000, `${name} advises no timeout of ${action}`);
    }
  }
});

packageTest(
  "check compares parameters and timeouts with the resource agent's metadata",
  async () => {
    const address = config("IPaddr2", { startTimeout: 20_000, stopTimeout: 20_000 });
    const [unknown, ...rest] = await findingsOf({ ...address, parameters: { ipp: "192.0.2.3" } });
    assert.match(unknown ?? "", /^the resource agent has no parameter ipp \(available: ip, nic, /);
    assert.deepEqual(rest, [
      "the resource agent requires the parameter ip",
      'the resource agent recommends monitor_timeout = "20s" or more',
    ]);
    assert.match(
      (await findingsOf(config("Nothing"))).join(),
      /^cannot find the resource agent \/usr\/lib\/ocf\/resource\.d\/heartbeat\/Nothing\. Install/,
    );
  },
);

withAgent(
  "a resource agent receives the standard and customary OCF environment variables",
  "env | grep OCF_ | sort >$dir/$1; [ -e $dir/start ] || exit 7",
  async (dir) => {
    const parameters = { port: "80", motd: "two words" };
    const kind = new OcfKind(
      config("Thing", { ...THING, parameters, checkLevel: 10, startTimeout: 7_000 }),
      testContext(),
    );
    await kind.start(never());
    await kind.monitor(never());
    const common = [
      "OCF_EXIT_REASON_PREFIX=ocf-exit-reason:",
      "OCF_RA_VERSION_MAJOR=1",
      "OCF_RA_VERSION_MINOR=1",
    ];
    const rest = [
      "OCF_RESKEY_motd=two words",
      "OCF_RESKEY_port=80",
      "OCF_RESOURCE_INSTANCE=thing",
      "OCF_RESOURCE_PROVIDER=test",
      "OCF_RESOURCE_TYPE=Thing",
      `OCF_ROOT=${dir}`,
    ];
    const found = async (action: string) =>
      (await Deno.readTextFile(`${dir}/${action}`)).trim().split("\n").toSorted();
    assert.deepEqual(
      await found("start"),
      [
        ...common,
        "OCF_RESKEY_CRM_meta_interval=0",
        "OCF_RESKEY_CRM_meta_name=start",
        "OCF_RESKEY_CRM_meta_on_node=a",
        "OCF_RESKEY_CRM_meta_timeout=7000",
        ...rest,
      ].toSorted(),
    );
    assert.deepEqual(
      await found("monitor"),
      [
        "OCF_CHECK_LEVEL=10",
        ...common,
        "OCF_RESKEY_CRM_meta_interval=4000",
        "OCF_RESKEY_CRM_meta_name=monitor",
        "OCF_RESKEY_CRM_meta_on_node=a",
        "OCF_RESKEY_CRM_meta_timeout=5000",
        ...rest,
      ].toSorted(),
    );
  },
);

withAgent(
  "each OCF exit code of monitor maps to the right state and message",
  'exit "$OCF_RESKEY_code"',
  async () => {
    for (
      const [code, state, why] of [
        [0, "running", /^$/],
        [1, "failed", /^failed: /],
        [2, "failed", /parameters are invalid on the node/],
        [3, "failed", /does not implement this action/],
        [4, "failed", /insufficient privileges/],
        [5, "failed", /component is not installed/],
        [6, "failed", /parameters are invalid:/],
        [7, "stopped", /^not running/],
        [8, "running", /running as promoted/],
        [9, "failed", /failed as promoted/],
        [190, "running", /running, but degraded/],
        [191, "running", /promoted, but degraded/],
        [42, "failed", /exited with code 42$/],
      ] as const
    ) {
      const context = testContext();
      const kind = new OcfKind(
        config("Thing", { ...THING, parameters: { code: String(code) } }),
        context,
      );
      const health = await kind.monitor(never());
      assert.equal(health.state, state, `exit code ${code}`);
      assert.equal("hard" in health, code >= 2 && code <= 6, `exit code ${code}`);
      // A warning is logged only once.
      await kind.monitor(never());
      const warnings = context.lines.filter((line) => line.startsWith("warning"));
      assert.equal(warnings.length, state === "running" && code !== 0 ? 1 : 0, `exit code ${code}`);
      assert.match(health.reason ?? warnings[0]?.replace("warning ocf:thing: ", "") ?? "", why);
    }
  },
);

withAgent(
  "an error shows the resource agent's exit reason instead of its last output",
  "echo ocf-exit-reason:no port >&2; echo other words; exit 6",
  async () => {
    const kind = new OcfKind(config("Thing", THING), testContext());
    const why = "the parameters are invalid: no port (exit code 6 of start)";
    await assert.rejects(kind.start(never()), { message: why });
    // The start was refused, so there is nothing to stop.
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
  },
);

withAgent(
  "unconfigured timeouts and required parameters default to the values in the metadata",
  `case $1 in meta-data) echo '<parameter name="port" required="1"><content default="8&amp;0"/>
    <parameter name="other"><content default="its own"/><action name="start" timeout="2m"/>
    <action name="stop" timeout="2m"/><action name="monitor" depth="0" timeout="20s"/>
    <action name="monitor" depth="10" timeout="45s"/>' ;;
  *) echo $1 $OCF_RESKEY_CRM_meta_timeout $OCF_RESKEY_port $OCF_RESKEY_other >>$dir/calls
    [ $1 != monitor ] || exit 7 ;; esac`,
  async (dir) => {
    const open = {
      startTimeout: 300_000,
      monitorTimeout: 120_000,
      advised: ["start", "monitor"],
    } as const;
    const kind = new OcfKind(config("Thing", { ...THING, ...open, checkLevel: 10 }), testContext());
    await kind.start(never());
    await kind.stop(never(), false);
    const calls = await Deno.readTextFile(`${dir}/calls`);
    assert.equal(calls, "monitor 45000 8&0\nstart 120000 8&0\nstop 5000 8&0\n");
  },
);

// Breaks when validate-all can prevent a start. Debian's resource agent for nginx rejects Debian's
// nginx.conf.
withAgent(
  "validate-all errors appear in check and after a failed start, but never prevent a start",
  `case $1 in meta-data) echo '<action name="validate-all"/>' ;; monitor) exit 7 ;;
  validate-all) echo ocf-exit-reason:no port >&2; exit 6 ;; start) [ -e $dir/well ] ;; esac`,
  async (dir) => {
    const thing = config("Thing", THING);
    const why = /the parameters are invalid: no port \(exit code 6 of validate-all\)$/;
    assert.match((await findingsOf(thing)).join(), why);
    assert.deepEqual(await findingsOf(thing, [config("Filesystem")]), []);
    await assert.rejects(new OcfKind(thing, testContext()).start(never()), why);
    await Deno.writeTextFile(`${dir}/well`, "");
    await new OcfKind(thing, testContext()).start(never());
  },
);

packageTest("resource agents that must be promoted in order to serve are refused", async (dir) => {
  const stateful = config("Stateful", { parameters: { state: `${dir}/state` } });
  const why = /is promotable: .* never promotes a resource\. Run the plain service/;
  await assert.rejects(new OcfKind(stateful, testContext()).start(never()), why);
  const said = async (each: OcfResource) => (await findingsOf(each, [stateful])).join();
  assert.match(await said(stateful), why);
  assert.match(await said(config("pgsql", { parameters: { rep_mode: "sync" } })), why);
  assert.doesNotMatch(await said(config("pgsql")), why);
  assert.doesNotMatch(await said({ ...stateful, unpromoted: true }), why);
});

Deno.test("metadata is parsed despite comments, mixed quotes and different time units", () => {
  assert.deepEqual(
    parseMetadata(`<!-- <parameter name="old"/> --><parameters>
      <parameter unique='0' name = "port"
        required="1"><longdesc>a &lt;parameter&gt;</longdesc></parameter>
      <parameter name="a>b" required="0"/></parameters>
      <action name="start" timeout="1m"/><action name="stop" timeout="90" />
      <action name="monitor" depth="0" timeout="20000ms"/>
      <action name="monitor" depth="10" timeout="60s"/><action name="reload"/>`),
    {
      parameters: [{ name: "port", required: true }, { name: "a>b", required: false }],
      actions: ["start", "stop", "monitor", "reload"],
      timeouts: { start: 60_000, stop: 90_000, monitor: 20_000 },
    },
  );
});

namespaceTest("the resource agent IPaddr2 adds and removes its address", [`${AGENTS}/IPaddr2`]);
