/** The gateway that `init` offers as a ping target. */
import assert from "node:assert/strict";
import { answerErrors, configurationOf } from "../../src/cli/init/answers.ts";
import { gatewayOf } from "../../src/admin/host_checks/gateway.ts";

const ANY = "0".repeat(32);
const TABLES = {
  ipv4: "Iface\tDestination\tGateway \tFlags\n" +
    "eth0\t007100CB\t070200C0\t0003\neth1\t00000000\t016433C6\t0003\neth0\t00000000\tFE0200C0\t0003\n",
  ipv6: `${ANY} 00 ${ANY} 00 20010db8000000000000000000000001 00000400 0 0 00000003 eth0\n`,
};

Deno.test("init offers only a default gateway in the network of a virtual IP address", () => {
  assert.equal(gatewayOf(["192.0.2.3/24"], TABLES), "192.0.2.254");
  assert.equal(gatewayOf(["2001:db8::3/64"], TABLES), "2001:db8::1");
  assert.equal(gatewayOf(["203.0.113.3/24"], TABLES), undefined);
  assert.equal(gatewayOf(["192.0.2.254/24"], TABLES), undefined);
});

Deno.test("init writes and validates the ping targets", () => {
  const answers = {
    ...{ file: "/etc/bascule/bascule.toml", paths: {}, disks: [], services: [] },
    servers: ["a=192.0.2.1", "b=192.0.2.2", "c=192.0.2.9"],
    addresses: ["192.0.2.3/24"],
  };
  assert.match(
    configurationOf({ ...answers, ping: ["192.0.2.254"] }),
    /^ping = \["192.0.2.254"\]$/m,
  );
  assert.equal(answerErrors({ ...answers, ping: ["router"] })[0]?.[1], "--ping");
});
