/** Tests encrypted and authenticated replication links. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { randomBytes, withRig } from "./fixtures.ts";
import { LinkProxy } from "./link_proxy.ts";
import { Pair } from "./pair.ts";
import { freePort } from "../ports.ts";

/** A marker that cannot occur in the traffic by chance. */
const PATTERN = new TextEncoder().encode("a very secret ledger");

const SETTINGS = {
  encrypted: {},
  authenticated: { encrypt: false, authenticate: true },
  plain: { encrypt: false },
};

for (const [protection, settings] of Object.entries(SETTINGS)) {
  const encrypt = protection === "encrypted";
  Deno.test(`a link that is ${protection} carries writes and a resync, and an observer sees ${encrypt ? "none" : "all"} of the data`, () =>
    withRig(async (rig) => {
      const port = freePort();
      const proxy = new LinkProxy(port);
      proxy.watchFor = PATTERN;
      try {
        const options = { timeout: 8000, through: proxy.port, portB: port, ...settings };
        const pair = await Pair.start(rig, options);
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        try {
          const data = randomBytes(12 << 20);
          for (let at = 100; at < data.length; at += 8192) data.set(PATTERN, at);
          const jobs: Promise<void>[] = [];
          // Mix small and large writes with unaligned boundaries.
          for (let at = 0; at < data.length;) {
            const length = Math.min(data.length - at, 700 + (at * 7919) % 2_000_000);
            jobs.push(client.write(at, data.subarray(at, at + length)));
            at += length;
          }
          await Promise.all(jobs);
          await client.flush();
          pair.assertSame();
          proxy.open = false;
          proxy.cut();
          await client.write(0, data.subarray(5000, 3_000_000));
          proxy.open = true;
          await pair.a.until("b is back in the set", () => pair.upToDate.length === 2, 60_000);
          await pair.connected();
          await client.flush();
          pair.assertSame();
          assert.equal(proxy.seen, !encrypt);
          for (const { report } of [pair.a, pair.b]) {
            assert.equal(report.peers[0]!.protection, protection);
          }
        } finally {
          await client.close();
        }
      } finally {
        await proxy.close();
      }
    }));
}

const DAMAGE_REPORTS = [
  ["encrypted", /could not be decrypted/],
  ["authenticated", /failed its authentication test|invalid message header/],
  ["plain", /failed its checksum test|invalid message header/],
] as const;

for (const [protection, said] of DAMAGE_REPORTS) {
  Deno.test(`on a link that is ${protection}, a flipped bit ends the session and is not written to disk`, () =>
    withRig(async (rig) => {
      const port = freePort();
      const proxy = new LinkProxy(port);
      try {
        const options = {
          timeout: 8000,
          through: proxy.port,
          portB: port,
          ...SETTINGS[protection],
        };
        const pair = await Pair.start(rig, options);
        await pair.promote(pair.a);
        await pair.connected();
        const client = await NbdConnection.open(pair.a.socket, "data");
        try {
          proxy.damageAbove = 20_000;
          await Promise.all(
            Array.from({ length: 64 }, (_, n) => client.write(n * 65_536, randomBytes(65_536))),
          );
          await client.flush();
          const noted = () => pair.b.notes.some(({ text }) => said.test(text));
          await pair.b.until("a log event", noted);
          await pair.connected();
          await client.flush();
          pair.assertSame();
        } finally {
          await client.close();
        }
      } finally {
        await proxy.close();
      }
    }));
}
