/** Which gateways make a heartbeat link depend on another node. */
import assert from "node:assert/strict";
import { LinkDependencies } from "../../src/agent/links/link_dependencies.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { configOf, edited } from "../config/sample.ts";

Deno.test("a gateway with the address of a third node counts only at the same site", async () => {
  const config = configOf(edited(['"udp://192.0.2.9:6940"', "{ roaming = true }"]));
  const through = async (from: number, to: number) => {
    const dependencies = new LinkDependencies(() => Promise.resolve("192.0.2.1"));
    const [self, peer] = [config.nodes[from]!, config.nodes[to]!.name];
    const ask = () => dependencies.of(config, { self, peer, link: 0, source: "203.0.113.9" }, 0);
    ask();
    await sleep(1);
    return ask()?.node;
  };
  assert.equal(await through(1, 2), "a");
  assert.equal(await through(1, 0), undefined);
  assert.equal(await through(2, 1), undefined);
});
