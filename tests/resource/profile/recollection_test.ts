/** Tests how observations become a profile, and how profiles are stored and replaced. */
import assert from "node:assert/strict";
import {
  decodeInventories,
  encodeInventories,
  profilesIn,
} from "../../../src/agent/exchange/comparison/document.ts";
import { PROFILES_FILE, ProfileStore } from "../../../src/agent/profiles/profile_store.ts";
import { profileLines } from "../../../src/cli/inspect/explain_profile.ts";
import type { ResourceConfig } from "../../../src/config/types.ts";
import type { ServiceProfile } from "../../../src/resource/profile/profile_types.ts";
import {
  type Content,
  MAX_ENTRIES,
  Recollection,
} from "../../../src/resource/profile/recollection.ts";
import { residentsOf } from "../../../src/resource/profile/residents.ts";
import { withDirectory } from "../fixtures.ts";

const HOUR = 3_600_000;
const tcp = (port: number) => ({ protocol: "tcp" as const, address: "*", port });
const ftp = (change: Partial<ServiceProfile> = {}): ServiceProfile => ({
  id: "systemd:vsftpd",
  units: ["vsftpd.service"],
  programs: [{ path: "/usr/sbin/vsftpd" }],
  users: [],
  groups: [],
  listeners: [tcp(21)],
  ...change,
});

/** Returns a function that adds one observation, and returns the service's profile. */
function observer() {
  const recollection = new Recollection();
  let known: Content | undefined;
  return (service: ServiceProfile, now = 0) => {
    known = recollection.combine(known, { services: [service] }, now);
    return known.services[0]!;
  };
}

// Breaks when the data port of one transfer makes another server on that port a stray copy.
Deno.test("a listener enters and leaves a profile when two observations agree", () => {
  const observe = observer();
  const ports = (...open: number[]) =>
    observe(ftp({ listeners: open.map(tcp) })).listeners.map((it) => it.port);
  assert.deepEqual([ports(21), ports(21, 30001), ports(21, 30002)], [[21], [21], [21]]);
  assert.deepEqual([ports(), ports(), ports(2121), ports(2121)], [[21], [21], [21], [2121]]);
});

// Breaks when every session changes the profile, or a deleted account is compared for ever.
Deno.test("the account of a session is remembered for a day", () => {
  const observe = observer();
  observe(ftp({ users: ["alice"] }));
  assert.deepEqual(observe(ftp({ users: ["bob"] }), 23 * HOUR).users, ["alice", "bob"]);
  assert.deepEqual(observe(ftp(), 25 * HOUR).users, ["bob"]);
});

withDirectory("the users whose homes or mailboxes move are residents", async (dir) => {
  // Breaks when a new recipient is missing on another node, or unrelated people get an account there.
  const rows = ["www:x:33:33::/home/www", "ann:x:1000:9::/home/ann", "bob:x:1001:9::/homes/bob"];
  Deno.writeTextFileSync(`${dir}/passwd`, rows.map((row) => `${row}:/bin/sh\n`).join(""));
  const residentsOn = (path: string) =>
    residentsOf([{ kind: "mount", path } as ResourceConfig], `${dir}/passwd`);
  assert.deepEqual(await residentsOn("/home"), ["ann"]);
  assert.deepEqual(await residentsOn("/homes/bob"), ["bob"]);
  assert.deepEqual(await residentsOn("/var/mail"), ["ann", "bob"]);
  assert.deepEqual(await residentsOn("/home/ann/site"), []);
});

// Breaks when a large site does not notice its newest user, or its users displace a daemon's account.
Deno.test("a new resident enters a profile that is already full", () => {
  const recollection = new Recollection();
  const residents = Array.from({ length: 5000 }, (_, at) => `user${at}`);
  const owners = { users: ["vmail", ...residents], groups: [] };
  const known = recollection.combine(undefined, { services: [], residents, owners }, 0);
  const later = { services: [], residents: [...residents, "zoe"] };
  const { users } = recollection.combine(known, later, 1).owners;
  assert.deepEqual([users.length, ...users.slice(-2)], [MAX_ENTRIES + 1, "vmail", "zoe"]);
});

Deno.test("a service without processes keeps its profile, and a replaced one does not", () => {
  const observe = observer();
  const first = observe(ftp({ users: ["ftp"] }));
  assert.deepEqual(observe(ftp({ units: [], programs: [], listeners: [] })), first);
  const other = ftp({ programs: [{ path: "/usr/sbin/proftpd" }], listeners: [tcp(2121)] });
  assert.deepEqual(observe(other), other);
});

withDirectory("a profile with any number of accounts reaches the peer", async (dir) => {
  const users = Array.from({ length: 5000 }, (_, at) => `user${at}`);
  const seen = { services: [ftp({ users, programs: [{ path: "/x".repeat(3000) }] })] };
  const store = new ProfileStore(dir, ["ftp"]);
  store.record("ftp", "a", new Recollection().combine(undefined, seen, 0));
  await store.close();
  const { ftp: profile } = profilesIn(decodeInventories(encodeInventories({}, store.current)));
  assert.equal(profile!.services[0]!.users.length, MAX_ENTRIES);
  assert.match(profileLines(profile!).join("\n"), /users +user0, .* and 180 more/);
});

withDirectory(
  "the newest profile wins, survives a restart, and ends with its group",
  async (dir) => {
    const content = (port: number) => ({
      services: [ftp({ listeners: [tcp(port)] })],
      owners: { users: [], groups: [] },
    });
    const store = new ProfileStore(dir, ["ftp"]);
    const record = (port: number) => store.record("ftp", "a", content(port));
    assert.deepEqual([record(21), record(21), record(22)], [true, false, true]);
    const from = (edition: number) => ({ node: "b", edition, changed: 0, ...content(23) });
    store.merge({ ftp: from(1), unknown: from(9) });
    assert.deepEqual([store.of("ftp")!.node, Object.keys(store.current)], ["a", ["ftp"]]);
    // Breaks when a node that has lost its state cannot replace the profile that its peer has kept.
    store.merge({ ftp: from(7) });
    assert.deepEqual([record(22), store.of("ftp")!.edition], [true, 8]);
    await store.close();

    const restarted = new ProfileStore(dir, ["ftp"]);
    assert.deepEqual(restarted.of("ftp"), store.of("ftp"));
    assert.equal(restarted.record("ftp", "a", content(22)), false);
    restarted.follow([]);
    await restarted.close();
    assert.equal(new ProfileStore(dir, ["ftp"]).of("ftp"), undefined);
    Deno.writeTextFileSync(`${dir}/${PROFILES_FILE}`, '{"ftp":{"node":');
    assert.deepEqual(new ProfileStore(dir, ["ftp"]).current, {});
  },
);
