/** Tests which sockets conflict with those of a service. */
import assert from "node:assert/strict";
import {
  forClients,
  overlap,
  portable,
  shareClients,
} from "../../src/resource/profile/conflicts.ts";

const VIRTUAL = ["192.0.2.50", "192.0.2.51"];
const parse = (text) =>
  text.split(" ").map((each) => {
    const [address, port] = each.split(":");
    const listener = { protocol: port ? "tcp" : "unix", address, port: Number(port ?? 0) };
    return portable(listener, VIRTUAL);
  });

// Breaks when a local resolver or web server is stopped, or a real copy is overlooked.
for (
  const [service, other, expected] of [
    ["*:80", "*:80", "shares clients"],
    ["*:80", "127.0.0.1:80", "overlaps"],
    ["*:80", "*:8080", "none"],
    ["192.0.2.50:80", "*:80", "overlaps"],
    ["192.0.2.50:80", "192.0.2.2:80", "none"],
    ["192.0.2.50:53", "192.0.2.51:53", "none"],
    ["192.0.2.50:53", "192.0.2.50:53", "shares clients"],
    ["192.0.2.1:53 192.0.2.50:53", "192.0.2.2:53", "overlaps"],
    ["192.0.2.1:53 192.0.2.50:53", "192.0.2.51:53", "none"],
    ["127.0.0.1:53 192.0.2.50:53", "127.0.0.1:53", "overlaps"],
    ["192.0.2.50:53 127.0.0.1:953 /run/control", "127.0.0.1:53 127.0.0.1:953 /run/control", "none"],
    ["127.0.0.1:9000", "127.0.0.1:9000", "overlaps"],
    ["/run/php.sock", "/run/php.sock", "shares clients"],
    ["/run/php.sock", "/run/other.sock", "none"],
  ]
) {
  Deno.test(`the conflict of a service on ${service} with ${other}: ${expected}`, () => {
    const any = (test) =>
      forClients(parse(service)).some((one) => parse(other).some((each) => test(one, each)));
    assert.equal(
      any(shareClients) ? "shares clients" : any(overlap) ? "overlaps" : "none",
      expected,
    );
  });
}
