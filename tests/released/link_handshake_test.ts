/** Runs the handshake of the replication link against the code of the last release. */
import assert from "node:assert/strict";
import { createChallenge, type LinkStep } from "../../src/wire/link_auth.ts";
import type { ProtectionSettings } from "../../src/wire/link_protection.ts";
import { testWith } from "../needs.ts";
import { extractRelease, LAST_RELEASE } from "./releases.ts";

const KEYS = { active: 1, keys: new Map([[1, new Uint8Array(32).fill(7)]]) };

/** One end of the link. */
interface End {
  readonly create: typeof createChallenge;
  readonly settings: ProtectionSettings;
}

function converse(initiator: End, acceptor: End): [LinkStep, LinkStep] {
  const side = (role: "initiator" | "acceptor", { create, settings }: End, peer: string) => {
    const names = { cluster: "web", node: role, peers: [peer], volumes: ["data"], ...settings };
    return create(role, KEYS, names, crypto.getRandomValues(new Uint8Array(32)));
  };
  const one = side("initiator", initiator, "acceptor");
  const two = side("acceptor", acceptor, "initiator");
  const challenge = two.consume(one.opening);
  const step = one.consume(challenge.send);
  return [step, step.outcome === "ok" ? two.consume(step.send) : challenge];
}

function agreement([a, b]: [LinkStep, LinkStep]): string {
  if (a.outcome !== "ok" || b.outcome !== "ok") return "refused";
  assert.deepEqual([a.version, b.version], [8, 8]);
  for (const keys of ["proofs", "encryption"] as const) {
    assert.deepEqual(b[keys], a[keys] && { send: a[keys].receive, receive: a[keys].send });
  }
  return a.encryption ? "encrypted" : a.proofs ? "authenticated" : "plain";
}

/** The settings of this version, those of the last release, and the result. */
const CASES: readonly [ProtectionSettings, ProtectionSettings, string][] = [
  [{}, {}, "authenticated"],
  [{ authenticate: true }, { authenticate: true }, "authenticated"],
  [{ encrypt: true }, { encrypt: true }, "encrypted"],
  [{ encrypt: true, authenticate: true }, { encrypt: true, authenticate: true }, "encrypted"],
  [{ encrypt: false }, {}, "plain"],
  [{ encrypt: false, authenticate: true }, {}, "authenticated"],
  [{ encrypt: false }, { authenticate: true }, "authenticated"],
  [{ encrypt: true }, {}, "refused"],
  [{}, { encrypt: true }, "refused"],
];

// Breaks when replication stops, or is less protected than its file demands, during an upgrade.
testWith("xz")(`the link to ${LAST_RELEASE} opens in both roles with every setting`, async () => {
  const sources = await Deno.makeTempDir();
  try {
    await extractRelease(sources);
    const released = await import(`file://${sources}/src/wire/link_auth.ts`);
    for (const [own, others, expected] of CASES) {
      const current = { create: createChallenge, settings: own };
      const old = { create: released.createChallenge, settings: others };
      const results = [converse(current, old), converse(old, current)].map(agreement);
      assert.deepEqual(results, [expected, expected], JSON.stringify([own, others]));
    }
  } finally {
    await Deno.remove(sources, { recursive: true });
  }
});
