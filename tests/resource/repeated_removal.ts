/** A scenario of ip_test.ts, in which an address is removed again as soon as it has been restored. */
import assert from "node:assert/strict";
import { deleteAddress, interfaceByName } from "../../src/os/net/netlink.ts";
import { IpKind } from "../../src/resource/kinds/ip.ts";
import { never, testContext, TIMES } from "./fixtures.ts";

const address = "10.9.0.5";
const remove = () => deleteAddress(interfaceByName("v0")!.index, address, 24);
let removals = 0;
const log = (level: string) => {
  if (level === "warning" && removals-- > 0) remove();
};
const kind = new IpKind(
  { kind: "ip", id: `ip:${address}/24`, ...TIMES, address, prefix: 24, family: 4 },
  testContext({ addressLifetime: 3_600, log }),
);
await kind.start(never());
for (const [count, state] of [[2, "running"], [100, "stopped"]] as const) {
  removals = count;
  remove();
  assert.equal((await kind.monitor(never())).state, state);
}
await kind.stop(never(), false);
