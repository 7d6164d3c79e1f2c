/** The operations on addresses that many groups perform at the same time. */
import assert from "node:assert/strict";
import { testWhere } from "../shell.ts";
import { inNamespaces, PRIVILEGE } from "./in_namespaces.ts";

const OS = import.meta.resolve("../../src/os");

const LINK = "ip link add v0 type veth peer name v1; ip link set v0 up; ip link set v1 up";

testWhere(
  `which ip; ${PRIVILEGE}`,
  "concurrent probes share one socket, and each receives its own answer",
  async (dir) => {
    const script =
      `${LINK}; ip link set lo up; for n in 3 20 39; do ip a add 10.0.0.$n/24 dev v1; done`;
    const program = `import { findHolders } from "${OS}/net/packet.ts";
      import { interfaceByName } from "${OS}/net/netlink.ts";
      const on = interfaceByName("v0");
      const probe = (_, n) => findHolders(on, "10.0.0." + n, { timeoutMs: 1500, count: 15 });
      const owners = await Promise.all(Array.from({ length: 40 }, probe));
      const sockets = Deno.readTextFileSync("/proc/net/packet").trim().split("\\n").length - 1;
      console.log(JSON.stringify([sockets, owners.flatMap((owner, n) => owner.size > 0 ? [n] : [])]));`;
    assert.deepEqual(await inNamespaces(dir, script, program), [1, [3, 20, 39]]);
  },
);

testWhere(`which ip; ${PRIVILEGE}`, "addresses are selected exactly or by network", async (dir) => {
  const script = `${LINK}; ip a add 10.0.0.1 peer 10.0.0.2 dev v0
    for it in 10.0.0.2/25 10.0.0.130/25 fd00::2/64; do ip a add $it dev v1; done`;
  const program = `import { listAddresses } from "${OS}/net/netlink.ts";
    const asked = [["10.0.0.1"], ["10.0.0.2"], ["10.0.0.9", 25], ["FD00:0::2"], ["10.0.0.3"]];
    const names = (each) => listAddresses(...each).map(({ address }) => address).sort().join(" ");
    console.log(JSON.stringify(asked.map(names)));`;
  const expected = ["10.0.0.1", "10.0.0.2", "10.0.0.1 10.0.0.2", "fd00::2", ""];
  assert.deepEqual(await inNamespaces(dir, script, program), expected);
});
