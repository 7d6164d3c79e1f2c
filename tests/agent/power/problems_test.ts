/** The health problems and the metrics of UPSes. */
import assert from "node:assert/strict";
import { problemText } from "../../../src/status/health/problem.ts";
import type { StatedPower, UpsReport } from "../../../src/protocol/power.ts";
import { healthOf } from "../../../src/status/health/health.ts";
import { POWER_METRICS } from "../../../src/status/metrics/power.ts";
import { DOCUMENT } from "../../status/fixtures.ts";
import { lowBatteries } from "../../../src/protocol/power_supply.ts";
import type { PowerConfig } from "../../../src/config/power_types.ts";

const LIMITS = { shutdownCharge: 20, shutdownRuntime: 180_000 } as PowerConfig;

function documentWith(supply: StatedPower["supply"], ups: Record<string, UpsReport>) {
  const nodes = DOCUMENT.nodes.map((node) => ({
    ...node,
    state: "online" as const,
    power: { supply, ups, low: lowBatteries({ supply, ups }, LIMITS) },
  }));
  return { ...DOCUMENT, nodes };
}

Deno.test("a shared UPS causes one problem for each of its conditions", () => {
  const battery = { status: "OB", charge: 45, runtime: 720 };
  const cases: [StatedPower["supply"], UpsReport, RegExp][] = [
    ["mains", { reading: { status: "OL CHRG LB" } }, /^warning ups-no-reserve .*\(LB\).*$/],
    ["mains", { reading: { status: "OL", runtime: 170 } }, /^warning ups-no-reserve .*170 s.*$/],
    ["mains", { reading: { status: "OL", charge: 19 } }, /^warning ups-no-reserve .*19 %.*$/],
    ["mains", { reading: { status: "OL DISCHRG LB" } }, /^warning .*do not shut down.*$/],
    ["mains", { reading: { status: "OB CAL LB" } }, /^warning .*do not shut down.*$/],
    ["mains", { reading: { status: "OL DISCHRG TRIM HB TEST", charge: 20, runtime: 180 } }, /^$/],
    ["mains", { reading: { status: "ALARM OL OVER" } }, /^warning ups-degraded .*OVER.*ALARM.*$/],
    ["mains", { reading: { status: "OB CAL" } }, /^$/],
    [
      "battery",
      { reading: battery },
      /^warning on-battery .*: 45 % charge, 12 min 00 s left\. Groups move.*$/,
    ],
    ["mains", { reading: battery }, /^warning on-battery .* Another UPS still supplies.*$/],
    ["exhausted", { reading: { status: "OB LB" } }, /^critical on-battery .*charge unknown.*$/],
    ["exhausted", { reading: { status: "FSD OL" } }, /^critical on-battery .*switched off.*$/],
    ["mains", { error: "refused" }, /^warning ups-unreadable .*refused\. .*not noticed.*$/],
    ["battery", { reading: battery, error: "refused" }, /on-battery.*\n.*last seen on battery/],
    ["mains", { reading: { status: "OL RB" } }, /^warning ups-degraded .*worn battery.*$/],
    ["mains", { reading: { status: "FSD OL" } }, /^warning ups-degraded .*\(FSD\).*$/],
    [
      "mains",
      { reading: { status: "OL" }, warning: "denied" },
      /^warning ups-degraded .*denied.*$/,
    ],
  ];
  for (const [supply, report, expected] of cases) {
    const found = healthOf(documentWith(supply, { rack: report })).problems
      .filter(({ id }) => id.endsWith(":rack"))
      .map((it) => `${it.severity} ${it.code} ${problemText(it)} ${it.consequence}`);
    assert.match(found.join("\n"), expected);
  }
});

Deno.test("a node without quorum reports which node has the newest data", () => {
  const [self, peer] = [DOCUMENT.node, DOCUMENT.volumes[0]!.peers[0]!.node];
  const consequence = (lastUpToDate: string[]) =>
    healthOf({
      ...DOCUMENT,
      quorum: { ...DOCUMENT.quorum, have: false, votes: 1 },
      nodes: DOCUMENT.nodes.map((it) => it.name === self ? it : { ...it, state: "offline" }),
      groups: DOCUMENT.groups.map((it) => ({ ...it, state: "unknown", owner: null })),
      volumes: DOCUMENT.volumes.map((it) => ({ ...it, upToDate: [], lastUpToDate })),
    }).problems.find(({ code }) => code === "no-quorum")!.consequence;
  assert.match(
    consequence([peer]),
    new RegExp(`Only ${peer} is known to have the newest data of volume`),
  );
  assert.match(
    consequence([self, peer]),
    new RegExp(`both had .* ${peer} may have continued alone`),
  );
  assert.doesNotMatch(consequence([]), /newest/);
});

Deno.test("the metrics omit the charge of a UPS that cannot be read", () => {
  const reading = { status: "OB", charge: 45, runtime: 720 };
  const document = documentWith("battery", {
    one: { reading },
    two: { reading, error: "refused" },
  });
  const values = Object.values(POWER_METRICS).map(({ samples }) =>
    samples(document).map((it) => it.value)
  );
  assert.deepEqual(values, [[false, true, false], [true, false], [true, true], [0.45, undefined], [
    720,
    undefined,
  ]]);
});
