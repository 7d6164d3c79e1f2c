/** The client of upsd, against NUT's own server and against a scripted one. */
import assert from "node:assert/strict";
import { Ups } from "../../../src/agent/power/ups.ts";
import { quoteWord, splitWords, Upsd } from "../../../src/agent/power/upsd.ts";
import type { UpsReport } from "../../../src/protocol/power.ts";
import type { PowerConfig } from "../../../src/config/power_types.ts";
import { testWith } from "../../needs.ts";
import { freePort } from "../../ports.ts";
import { configFor, MockUpsd } from "./mock_upsd.ts";
import { NUT, Nut, PASSWORD, until } from "./nut.ts";

function open(config: PowerConfig, name = "rack", limit = 60_000): Ups & Disposable {
  const ups = new Ups({ ...config.ups["a"]![0]!, name }, config, limit);
  return Object.assign(ups, { [Symbol.dispose]: () => ups.close() });
}

async function reports(ups: Ups, pattern: RegExp): Promise<UpsReport> {
  let report: UpsReport = {};
  await until(`the report matches ${pattern}`, async () => {
    report = await ups.read();
    assert.doesNotMatch(JSON.stringify(report), /cret/);
    return pattern.test(JSON.stringify(report));
  }).catch((error) => assert.fail(`${error.message}: ${JSON.stringify(report)}`));
  return report;
}

testWith(...NUT)("NUT's upsd gives readings, checks the login and reports its errors", async () => {
  const port = freePort();
  await using nut = new Nut("127.0.0.1", port);
  const passwordFile = `${nut.directory}/password`;
  const config = configFor(port, { user: "bascule", passwordFile, action: "power-cycle" });
  using ups = open({ ...config, powerCycleCommand: "load.off" });
  assert.deepEqual(await ups.read(), { error: "Connection refused" });
  await nut.start();
  assert.deepEqual(await reports(ups, /1800/), {
    reading: { status: "OL", charge: 100, runtime: 1800 },
  });
  const observer = await Upsd.connect("127.0.0.1", port, new AbortController().signal);
  assert.deepEqual(await observer.request("GET", "NUMLOGINS", "rack"), ["NUMLOGINS", "rack", "1"]);
  observer.close();

  // upsd accepts the command, and only its tracking shows that the driver did not carry it out.
  assert.match(await ups.powerCycle() ?? "", /upsd reports (UNKNOWN|FAILED|INVALID-ARGUMENT)$/);
  using standard = open(config);
  await reports(standard, /no command shutdown.return/);
  assert.match(await standard.powerCycle() ?? "", /CMD-NOT-SUPPORTED/);
  using unknown = open(config, "other");
  await reports(unknown, /UNKNOWN-UPS \(ups.conf has no UPS/);

  nut.set("OB LB", "9.5", "unknown");
  assert.deepEqual(await reports(ups, /OB LB/), { reading: { status: "OB LB", charge: 9 } });
  await Deno.writeTextFile(passwordFile, "wrong secret\n");
  await reports(ups, /OB LB.*the login failed: upsd reports ACCESS-DENIED/);
  assert.match(await ups.powerCycle() ?? "", /ACCESS-DENIED/);
  await Deno.writeTextFile(passwordFile, "secret\nINSTCMD rack load.off\n");
  await reports(ups, /OB LB.*must contain one line/);
  await Deno.writeTextFile(passwordFile, PASSWORD);
  assert.equal((await ups.read()).warning, undefined);
  await nut.stop("driver");
  await reports(ups, /DRIVER-NOT-CONNECTED|DATA-STALE/);
  await nut.stop("upsd");
  await reports(ups, /Connection refused/);
});

Deno.test("quoting and splitting are inverse", () => {
  const words = ["VAR", "", "two words", PASSWORD, "\\", '"', "#"];
  assert.deepEqual(splitWords(`${words.map(quoteWord).join(" ")}\r`), words);
});

Deno.test("stale data, a starting driver and a wrong server give an error and no reading", async () => {
  await using upsd = new MockUpsd();
  using ups = open(upsd.config());
  const replies: [string, RegExp][] = [
    ["ERR DATA-STALE\n", /DATA-STALE \(the driver has lost contact/],
    ["ERR secret\n", /^upsd reports an error$/],
    ['BEGIN LIST VAR rack\nVAR rack ups.status "WAIT"\nEND LIST VAR rack\n', /neither mains/],
    ["HTTP/1.1 400 Bad Request\r\n\r\n", /does not reply in the protocol/],
    ["x".repeat(10_000), /does not reply in the protocol/],
    [`BEGIN LIST VAR rack\n${"x\n".repeat(5000)}`, /does not reply in the protocol/],
  ];
  for (const [reply, error] of replies) {
    upsd.reply = () => reply;
    const report = await ups.read();
    assert.deepEqual(Object.keys(report), ["error"]);
    assert.match(report.error!, error);
    upsd.reply = () => undefined;
    assert.deepEqual(await ups.read(), { reading: { status: "OL" } });
  }
  upsd.reply = () => "";
  using hurried = open(upsd.config(), "rack", 50);
  assert.deepEqual(await hurried.read(), { error: "upsd did not reply within 0.05 s" });
});

Deno.test("a power cycle waits for the driver, and works with a NUT that has no tracking", async () => {
  await using upsd = new MockUpsd();
  using ups = open(upsd.config());
  const pending = ["PENDING\n"];
  upsd.reply = (request) => request.startsWith("GET") ? pending.pop() : undefined;
  assert.equal(await ups.powerCycle(), null);
  const asked = "GET TRACKING 1bd31808";
  assert.deepEqual(upsd.requests, [
    "SET TRACKING ON",
    "INSTCMD rack shutdown.return",
    asked,
    asked,
  ]);
  upsd.reply = (request) => request.startsWith("SET") ? "ERR INVALID-ARGUMENT\n" : "OK\n";
  assert.equal(await ups.powerCycle(), null);
});
