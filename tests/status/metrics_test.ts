import assert from "node:assert/strict";
import { metricsText } from "../../src/status/metrics.ts";
import type { IoStatus, LatencyStatus, StatusDocument } from "../../src/status/types.ts";
import { DOCUMENT } from "./fixtures.ts";

const latency = (histogram: readonly number[], sum = 0): LatencyStatus => ({
  count: histogram.reduce((all, count) => all + count, 0),
  p50: null,
  p99: null,
  sum,
  histogram,
});
const writes: IoStatus = {
  requests: 5,
  errors: 1,
  bytes: 16384,
  latency: {
    total: latency([1, 0, 3, 1], 15),
    queue: latency([]),
    disk: latency([]),
    // The last bucket holds whatever took longer.
    replica: latency([...Array<number>(27).fill(0), 2], 2e8),
  },
};
const [volume] = DOCUMENT.volumes;
const document: StatusDocument = {
  ...DOCUMENT,
  volumes: [{ ...volume!, frozen: true, clients: 2, io: { write: writes } as never }],
};

Deno.test("metrics tell what the status does", () => {
  const lines = metricsText(document).split("\n");
  for (
    const line of [
      "bascule_quorum 1",
      'bascule_node_online{node="node2"} 0',
      'bascule_group_running{group="web",owner="node1"} 1',
      'bascule_group_running{group="mail",owner=""} 0',
      'bascule_volume_frozen{volume="data"} 1',
      'bascule_volume_clients{volume="data"} 2',
      `bascule_volume_out_of_sync_bytes{volume="data",peer="node2"} ${3 * 2 ** 30}`,
      'bascule_requests_total{volume="data",kind="write"} 5',
      'bascule_request_bytes_total{volume="data",kind="write"} 16384',
    ]
  ) assert.ok(lines.includes(line), `${line} is missing in\n${lines.join("\n")}`);
});

Deno.test("latencies are histograms as collectors want them: cumulative, and complete", () => {
  const told = metricsText(document).split("\n").filter((line) =>
    line.startsWith("bascule_request_duration_seconds")
  );
  const of = (phase: string) =>
    told.filter((line) => line.includes(`phase="${phase}"`)).map((line) => {
      const [, le, value] = /^[a-z_]+\{[^}]*?(?:le="([^"]+)")?\} (.+)$/.exec(line)!;
      return [le, Number(value)];
    });
  assert.deepEqual(of("total").slice(0, 5), [
    ["0.000001", 1],
    ["0.000002", 1],
    ["0.000004", 4],
    ["0.000008", 5],
    ["0.000016", 5],
  ]);
  assert.deepEqual(of("total").slice(-3), [["+Inf", 5], [undefined, 0.000015], [undefined, 5]]);
  assert.deepEqual(of("replica").slice(-4), [
    ["67.108864", 0],
    ["+Inf", 2],
    [undefined, 200],
    [undefined, 2],
  ]);
  assert.equal(of("queue").length, of("total").length);
});

Deno.test("every line is one of the text format", () => {
  for (const line of metricsText(document).trimEnd().split("\n")) {
    assert.match(
      line,
      /^(# (HELP|TYPE) bascule_[a-z_]+ .+|bascule_[a-z_]+(\{([a-z]+="[^"\\\n]*",?)+\})? [\d.e+-]+)$/,
    );
  }
  assert.ok(metricsText(document).endsWith("\n"));
});
