/** How often the endpoints of a group are requested. */
import assert from "node:assert/strict";
import { Prober } from "../../../src/agent/endpoints/prober.ts";
import { EndpointObserver } from "../../../src/status/endpoints/observer.ts";
import { until } from "../../wait.ts";

/** Runs a prober for 61 simulated seconds. Returns the number of requests, and the measured seconds. */
async function probe(scheme: string, isSteady: boolean, endpointInterval?: number) {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  let requests = 0;
  const serving = (async () => {
    for await (using client of listener) {
      requests++;
      await client.write(new TextEncoder().encode("220 ready\r\n")).catch(() => {});
    }
  })();
  const observer = new EndpointObserver("b", 1);
  const endpoint = { url: `${scheme}://h`, address: "127.0.0.1", port: listener.addr.port };
  const prober = new Prober(observer, { endpoint, ...(endpointInterval && { endpointInterval }) });
  for (let now = 0; now <= 61_000; now += 1000) {
    prober.tick(now, "remote", isSteady);
    await until("the result is recorded", () => {
      prober.settle(now, { connectedAt: now, blamesActive: false, hasQuorum: true, patience: 0 });
      return observer.history.spans.get("b")?.at(-1)?.end === now;
    }, { interval: 1 });
  }
  listener.close();
  await serving;
  return [requests, observer.judge(61_000, 0).measuredMs / 1000];
}

Deno.test("a server that logs each connection is requested less often, without gaps in the history", async () => {
  assert.deepEqual(await probe("smtp", true), [3, 61]);
  assert.deepEqual(await probe("smtp", true, 10_000), [7, 61]);
  // While the cluster expects an outage, for at most 20 s, it is requested every second.
  assert.deepEqual(await probe("smtp", false), [21, 61]);
});
