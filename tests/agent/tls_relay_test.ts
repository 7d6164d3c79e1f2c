/** Tests the supervision of the TLS thread. */
import assert from "node:assert/strict";
import { TlsRelay } from "../../src/agent/tls/tls_relay.ts";
import { until } from "../wait.ts";

const CRASHES = 'onmessage = () => { throw new Error("broken"); }; postMessage({ type: "loaded" })';

Deno.test("a TLS thread that crashes is logged and replaced, and the agent survives", async () => {
  const logged: string[] = [];
  const module = `data:text/javascript,${encodeURIComponent(CRASHES)}`;
  const relay = new TlsRelay((_, rule, text) => logged.push(`${rule} ${text}`), module);
  try {
    for (const count of [1, 2]) {
      await relay.start();
      await until("the crash is logged", () => logged.length === count);
      assert.match(logged.at(-1)!, /^tls-relay .*broken/);
    }
  } finally {
    await relay.close();
  }
});
