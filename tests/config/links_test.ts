/** Links with host names, separate local addresses, and no known address. */
import assert from "node:assert/strict";
import { diffConfigs } from "../../src/config/changes/diff.ts";
import { configOf, edited, problemsOf } from "./sample.ts";

const withWitness = (links: string) => edited(['"udp://192.0.2.9:6940"', links]);

Deno.test("a link specifies where its node listens and where it is reached", () => {
  const cases = {
    '{ url = "udp://192.0.2.9:1" }': ["192.0.2.9", 1, undefined],
    '"udp://Vote.example.org.:1"': ["0.0.0.0", 1, { host: "vote.example.org.", port: 1 }],
    '{ url = "udp://3w:1", bind = "10.0.0.9" }': ["10.0.0.9", 1, { host: "3w", port: 1 }],
    '{ url = "udp://192.0.2.9:1", bind = "192.0.2.1:6940" }': ["192.0.2.1", 6940, {
      host: "192.0.2.9",
      port: 1,
    }],
    "{ roaming = true }": ["0.0.0.0", 6940, null],
  };
  for (const [written, expected] of Object.entries(cases)) {
    const link = configOf(withWitness(written)).nodes[2]!.links[0]!;
    assert.deepEqual("host" in link && [link.host, link.port, link.reachedAt], expected, written);
  }
});

Deno.test("a link that cannot work is refused with its reason", () => {
  const cases = {
    '"udp://192.0.2.300:1"': /"192.0.2.300" is not an IP address/,
    '"udp://192.0.2:1"': /is not an IP address/,
    '"udp://vote:70000"': /port 70000/,
    '"udp://0.0.0.0:1"': /unspecified/,
    '{ bind = "0.0.0.0" }': /url.*or roaming = true/,
    '{ url = "udp://vote:1", roaming = true }': /no known address/,
    '{ url = "udp://192.0.2.9:1", bind = "::" }': /IPv6, but url is IPv4/,
    '{ roaming = true, bind = "::" }': /this is IPv6, but nodes.a/,
    '"udp://one:1", "udp://198.51.100.9:1"': /binds the same local port/,
  };
  for (const [written, expected] of Object.entries(cases)) {
    assert.match(problemsOf(withWitness(written)).join("\n"), expected, written);
  }
  const two = withWitness("{ roaming = true }")
    .replace('"udp://192.0.2.2:6940"', '{ roaming = true, bind = "0.0.0.0:1" }');
  assert.match(problemsOf(two).join(), /warning: .*no particular address.*is also roaming/);
});

Deno.test("the change of a link shows its host name", () => {
  const named = (host: string) => configOf(withWitness(`"udp://${host}:1"`));
  assert.match(JSON.stringify(diffConfigs(named("one"), named("two"), "a")), /one:1.*two:1/);
});

Deno.test("links that are listed in the opposite order cause one warning", () => {
  const problems = (...hosts: string[]) =>
    problemsOf(withWitness(hosts.map((host) => `"udp://${host}:6940"`).join(", ")));
  const [warning, ...more] = problems("198.51.100.9", "192.0.2.9");
  assert.match(warning!, /network of nodes\.a\.links\[1\], but .* to nodes\.a\.links\[0\]/);
  assert.deepEqual(more, []);
  assert.deepEqual(problems("192.0.2.9", "198.51.100.9"), []);
  // A remote witness is reached through routers.
  assert.deepEqual(problems("203.0.113.9", "192.0.2.9"), []);
  assert.deepEqual(problems("198.51.100.9"), []);
});
