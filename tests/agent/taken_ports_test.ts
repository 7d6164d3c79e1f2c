import assert from "node:assert/strict";
import { takenExport } from "../../src/agent/network/taken_ports.ts";
import { configOf, edited } from "../config/sample.ts";

Deno.test("an export's port is reported as taken unless the agent itself may be listening", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr;
  const { volumes } = configOf(edited(['"20GiB"', `"20GiB"\nexport = "tcp://127.0.0.1:${port}"`]));
  const message = await takenExport(volumes, "data", () => false) ?? "";
  assert.ok(message.startsWith(`volumes.data.export: TCP port ${port} on 127.0.0.1 `), message);
  // Breaks when the agent's own socket, which opens before its role is reported, counts as foreign.
  let probes = 0;
  assert.equal(await takenExport(volumes, "data", () => ++probes > 2), null);
  assert.equal(await takenExport(volumes, "logs", () => false), null);
});
