/**
 * Tests what the evidence of failovers compares, with the values of version 0.6.0. The records
 * themselves are in `encodings_test.ts`, and the single answers in `resource/health/answers_test.ts`.
 */
import assert from "node:assert/strict";
import { Prober } from "../../src/agent/endpoints/prober.ts";
import { EndpointObserver } from "../../src/status/endpoints/observer.ts";
import { evidenceDigest } from "../../src/status/evidence/records.ts";
import { configOf } from "../config/sample.ts";
import { until } from "../wait.ts";
import { releasedFile } from "./releases.ts";

/** The digest of each group, by file. They must never change. */
const DIGESTS = {
  "483b1a72.toml": { "web": "03201df4" },
  "formats/every_default.toml": {
    "files@a": "d3a3f922",
    "files@b": "d3a3f922",
    "guest": "568af176",
    "web": "9c100e8e",
    "@files": "0d337dee",
  },
  "formats/every_key.toml": {
    "files@a": "9cf2c1f0",
    "files@b": "9cf2c1f0",
    "db": "2b2186a0",
    "guest": "81c4b497",
    "web": "a05458d0",
    "@files": "0d337dee",
  },
  "formats/defaults_of_0.3.toml": { "web": "71fb1169" },
  "formats/keys_of_0.3.toml": { "web": "79b64665" },
  "formats/defaults_of_0.4.toml": { "web": "a975b211" },
  "formats/keys_of_0.4.toml": { "web": "0f3e5a97" },
  "formats/defaults_of_0.5.toml": {
    "files@a": "7446f763",
    "files@b": "7446f763",
    "web": "c0822128",
    "guest": "e04c154b",
    "@files": "0d337dee",
  },
  "formats/keys_of_0.5.toml": {
    "files@a": "50686b59",
    "files@b": "50686b59",
    "web": "daa76bb5",
    "@files": "0d337dee",
  },
};

for (const [file, digests] of Object.entries(DIGESTS)) {
  // Breaks when an upgrade turns every tested group into an untested one.
  Deno.test(`the evidence of the groups in ${file} has the released digests`, () => {
    const { groups } = configOf(Deno.readTextFileSync(releasedFile(file)));
    const found = groups.map((group) => [group.name, evidenceDigest(group)]);
    assert.deepEqual(Object.fromEntries(found), digests);
  });
}

// Breaks when the first failover after an upgrade reports a different answer for an intact service.
Deno.test("the answers of several endpoints are combined in the released text", async () => {
  using first = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  using second = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const at = (port: number) => ({ url: `tcp://h:${port}`, address: "127.0.0.1", port });
  const endpoint = { ...at(first.addr.port), more: [at(second.addr.port)] };
  const observer = new EndpointObserver("b", 1);
  const prober = new Prober(observer, { endpoint, endpointInterval: 1000 });
  let now = 0;
  try {
    prober.follow(4);
    await until("both ports have answered", () => {
      prober.tick(now += 1000, "remote", true);
      return observer.answer !== undefined;
    });
    const text =
      `a normal answer on port ${first.addr.port}, a normal answer on port ${second.addr.port}`;
    assert.deepEqual(observer.answer, { epoch: 4, text, served: true });
  } finally {
    prober.rest();
  }
});
