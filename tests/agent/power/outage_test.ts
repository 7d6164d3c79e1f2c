/** The wait for mains power. Nothing in this file may reach a power-off: see `systemd_test.ts`. */
import assert from "node:assert/strict";
import { ConsoleReport } from "../../../src/agent/power/console_report.ts";
import { afterBattery, awaitPowerAtBoot } from "../../../src/agent/power/outage.ts";
import { assess, FORCED_FOR, remember } from "../../../src/protocol/power_supply.ts";
import { request } from "../../../src/api/client.ts";
import { problem, remedy, run } from "../../../src/status/health/problem.ts";
import { withDirectory } from "../../status/fixtures.ts";
import { configFor, MockUpsd } from "./mock_upsd.ts";
import { until } from "./nut.ts";

function portsIn(runtime: string) {
  const [stop, rules, seen] = [new AbortController(), [] as string[], { waits: 0 }];
  const ports = {
    ...{ node: "a", runtime, signal: stop.signal, waiting: () => void seen.waits++ },
    note: ({ rule }: { rule: string }) => void rules.push(rule),
  };
  const keepsWaiting = () => {
    const target = seen.waits + 3;
    return until("the process has polled again", () => seen.waits >= target);
  };
  return { ports, stop, rules, keepsWaiting };
}

withDirectory(
  "a node that boots on a low battery waits until it sees mains power",
  async (runtime) => {
    await using upsd = new MockUpsd();
    const { ports, rules, keepsWaiting } = portsIn(runtime);
    upsd.variables = { "ups.status": "OB LB" };
    const booted = awaitPowerAtBoot(upsd.config(), ports);
    await keepsWaiting();
    await assert.rejects(
      request(runtime, "GET", "/v1/status"),
      /a is waiting for mains power on UPS rack@a/,
    );
    upsd.variables = { "ups.status": "OB", "battery.charge": "21" };
    await keepsWaiting();
    upsd.reply = () => "ERR DATA-STALE\n";
    await keepsWaiting();
    upsd.variables = { "ups.status": "OL CHRG LB", "battery.charge": "3" };
    upsd.reply = () => undefined;
    assert.deepEqual([await booted, rules], [true, ["awaiting-mains"]]);
    await assert.rejects(request(runtime, "GET", "/v1/status"), /no agent is listening/);
  },
);

withDirectory(
  "no other state of the UPS delays a boot, and nothing delays a restart",
  async (directory) => {
    await using upsd = new MockUpsd();
    for (const status of ["OL", "OB", "FSD OL", "WAIT"]) {
      upsd.variables = { "ups.status": status };
      const { ports, rules } = portsIn(`${directory}/${status}`);
      assert.deepEqual([await awaitPowerAtBoot(upsd.config(), ports), rules], [true, []]);
    }
    upsd.variables = { "ups.status": "OB LB" };
    const { ports, stop, keepsWaiting } = portsIn(directory);
    const booted = awaitPowerAtBoot(upsd.config(), ports);
    await keepsWaiting();
    stop.abort();
    assert.equal(await booted, false);
    assert.equal(await awaitPowerAtBoot(upsd.config(), portsIn(directory).ports), true);
  },
);

withDirectory(
  "after a forced shutdown, the node waits although it has mains power",
  async (runtime) => {
    await using upsd = new MockUpsd();
    const { ports, keepsWaiting } = portsIn(runtime);
    upsd.variables = { "ups.status": "FSD OL" };
    const ups = new Map([["rack@a", { reading: { status: "OL" } }]]);
    await Deno.writeTextFile(`${runtime}/password`, "secret");
    const config = upsd.config({ user: "bascule", passwordFile: `${runtime}/password` });
    const starts = afterBattery({ ending: "wait", config, ups }, ports);
    await keepsWaiting();
    assert.deepEqual(new Set(upsd.requests), new Set(["LIST VAR rack"]), "it does not log in");
    upsd.variables = { "ups.status": "OL" };
    assert.equal(await starts, true);
  },
);

Deno.test("FSD expires on mains power, but not on battery", () => {
  const forced = (status: string) =>
    remember({ reading: { status: "OL" } }, { reading: { status } }, 0);
  const supply = (status: string, now: number) =>
    assess(new Map([["U", forced(status)]]), configFor(1), now).supply;
  assert.deepEqual(
    [supply("FSD OL", FORCED_FOR - 1), supply("FSD OL", FORCED_FOR), supply("FSD OB", FORCED_FOR)],
    ["exhausted", "mains", "exhausted"],
  );
});

Deno.test("the console gets the reason for a wait rarely, and nothing after the services have started", () => {
  const [written, statuses, clock] = [[] as string[], [] as string[], { now: 0 }];
  const report = new ConsoleReport({
    status: (line) => void statuses.push(line),
    write: (text) => void written.push(`${clock.now / 1000} ${text}`),
    now: () => clock.now,
  });
  const waitFor = (node: string, seconds: number) => {
    const problems = [problem("no-quorum", "cluster", "web", {
      summary: `a cannot reach\n${node}`,
      consequence: "Nothing runs",
      remedies: [remedy("Continue", run("a", "Force it", "bascule quorum force"))],
    })];
    for (const end = clock.now + seconds * 1000; clock.now < end; clock.now += 1000) {
      report.observe({ verdict: "DOWN", problems, failover: [] });
    }
  };
  waitFor("w", 10);
  waitFor("b", 400);
  report.observe({ verdict: "OK", problems: [], failover: [] });
  waitFor("b", 400);
  assert.deepEqual(written.map((text) => parseInt(text)), [5, 35, 335, 410]);
  const lines = ["a cannot reach b.", "Nothing runs.", "Continue.", "  On a: bascule quorum force"];
  assert.equal(written[1], `35 ${lines.map((line) => `bascule: ${line}\n`).join("")}`);
  assert.deepEqual(statuses.slice(2), [
    "OK",
    "DOWN: a cannot reach b. Nothing runs. Continue. On a: bascule quorum force",
  ]);
});
