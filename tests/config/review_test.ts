/** What `apply` and `config push` refuse, warn of and advise. */
import assert from "node:assert/strict";
import { formatChange } from "../../src/config/changes/change_text.ts";
import { diffConfigs } from "../../src/config/changes/diff.ts";
import { type ProposedChange, reviewChange } from "../../src/config/changes/review.ts";
import { configOf, problemsOf } from "./sample.ts";

const MOUNTED = '"mount:/srv", "systemd:app"';

function file({ volume = "", resources = MOUNTED, cluster = "" } = {}): string {
  return `[cluster]
name = "web"
${cluster}
[nodes]
a = { links = ["udp://192.0.2.1:6940", "udp://198.51.100.1:6940"] }
b = { links = ["udp://192.0.2.2:6940", "udp://198.51.100.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
resources = ["volume:data", ${resources}]
[volumes.data]
size = "1GiB"
replicas.a = { disk = "/dev/a", address = "192.0.2.1:7788", store = "/dev/c" }
replicas.b = { disk = "/dev/b", address = "192.0.2.2:7788", store = "/dev/c" }
${volume}
`;
}

const backup = (to: string, more = "") => file({ volume: `backup = { to = "${to}"${more} }` });
const exported = (tls: string, more = "", address = "192.0.2.3") =>
  file({
    volume:
      `export = { address = "tcp://${address}:10809", allow = ["192.0.2.0/24"], tls = ${tls}${more} }`,
  });
const bind = (source: string) => `{ kind = "mount", path = "/var${source}", bind = "${source}" }`;
const group = (...resources: string[]) => file({ resources: resources.join(", ") });

const [SSH, KEY, NO_KEY] = ["ssh://vault/srv", ', key_file = "/k"', ', key_file = "none"'];
const S3 = ["s3:https://s3.example/b", ', credentials_file = "/c"'] as const;
const [SERVER, ANONYMOUS] = ['{ certificate = "/c", key = "/k" }', ", anonymous = true"];
const BASE = file();
const OPEN = exported('"none"');
const LOOPBACK = file({ volume: 'export = "tcp://127.0.0.1:10809"' });
const LOCAL_BIND = group(bind("/opt"), MOUNTED);
const EARLY = group('"systemd:app"', '"mount:/srv"');
const WARNED = file({ cluster: 'reset_connections = false\ndrain_timeout = "1s"' });

const PLAIN = /^refused volumes.data.backup: without a key.*key_file = "none"/;
const EXPOSED = /^refused volumes.data.export: any .* can read and write .*anonymous = true/;
const OUTSIDE = /^refused .*the source \/opt is not on .*--allow-unreplicated$/;
const TOO_EARLY = /^refused .*systemd:app starts before mount:\/srv.*--allow-unreplicated$/;
const ALLOWS = { allowsUnreplicated: true };

type Case = [string, string[] | null, string, RegExp | null, Partial<ProposedChange>?];

const CASES: Case[] = [
  ["a safe new cluster", [], BASE, null],
  ["a repository over ssh without a key", [BASE], backup(SSH), PLAIN],
  ["a bucket without a key, in a new cluster", [], backup(...S3), PLAIN],
  ["a repository with a key", [BASE], backup(SSH, KEY), null],
  ["a repository that declines a key", [BASE], backup(SSH, NO_KEY), null],
  ["a repository in a directory", [BASE], backup("/mnt/nas"), null],
  ["an edit of an unencrypted repository", [backup(SSH)], backup(SSH, ", keep = 3"), null],
  ["its move to another location", [backup(SSH)], backup(`${SSH}2`), PLAIN],
  ["the removal of a key", [backup(SSH, KEY)], backup(SSH), PLAIN],
  [
    'the removal of key_file = "none"',
    [backup(SSH, NO_KEY)],
    backup(SSH),
    /^warned .*without a key/,
  ],
  ["the option does not replace a key", [BASE], backup(SSH), PLAIN, ALLOWS],
  ["an export without TLS", [BASE], OPEN, EXPOSED],
  ["an export that authenticates only the server", [BASE], exported(SERVER), EXPOSED],
  ["a loopback export", [BASE], LOOPBACK, EXPOSED],
  ["an export with a CA", [BASE], exported(SERVER.replace("}", ', ca = "/ca" }')), null],
  ["an export with pre-shared keys", [BASE], exported('{ psk = "/p" }'), null],
  ["an export for anonymous clients", [BASE], exported(SERVER, ANONYMOUS), null],
  ["anonymous = false", [BASE], exported(SERVER, ", anonymous = false"), EXPOSED],
  ["an edit of an open export", [OPEN], exported('"none"', ", connections = 3"), null],
  ["its move from loopback to the network", [LOOPBACK], OPEN, EXPOSED],
  ["the removal of credentials", [exported('{ psk = "/p" }')], OPEN, EXPOSED],
  ["the removal of anonymous", [exported('"none"', ANONYMOUS)], OPEN, /^warned .*any user/],
  ["the option does not replace credentials", [BASE], OPEN, EXPOSED, ALLOWS],
  [
    "a bind mount after a service",
    [BASE],
    group(MOUNTED, bind("/srv/a"), '"systemd:b"'),
    /^refused .*systemd:app starts before/,
  ],
  [
    "a bind mount before its services",
    [BASE],
    group('"mount:/srv"', bind("/srv/a"), '"systemd:app"'),
    null,
  ],
  ["a local bind source", [BASE], LOCAL_BIND, OUTSIDE],
  ["a confirmed local bind source", [BASE], LOCAL_BIND, /^warned .*source \/opt/, ALLOWS],
  [
    "a local bind source that moves in its list",
    [LOCAL_BIND],
    group('"ip:192.0.2.3/24"', bind("/opt"), MOUNTED),
    null,
  ],
  [
    "a second local bind source",
    [group(bind("/x"), MOUNTED)],
    group(bind("/x"), bind("/opt"), MOUNTED),
    OUTSIDE,
  ],
  ["a service before its mount", [BASE], EARLY, TOO_EARLY],
  ["a confirmed early service", [BASE], EARLY, /^warned .*starts before/, ALLOWS],
  [
    "an early service in a renamed group",
    [EARLY],
    EARLY.replace("groups.web", "groups.www"),
    /^warned /,
  ],
  ["a hazard from before the stages of a run", [BASE, EARLY], EARLY, null],
  ["another new warning", [BASE], WARNED, /^warned cluster.drain_timeout: /],
  ["an old warning on another line", [WARNED], `\n\n${WARNED}`, null],
];

// Breaks when a hazard gets in unasked, or when a cluster can no longer change the file that it has.
for (const [name, previous, next, expected, permits] of CASES) {
  Deno.test(`review: ${name}`, () => {
    configOf(next);
    const change = { previous, next, ...permits };
    const { refusals, warnings } = reviewChange(change);
    const lines = [
      ...refusals.map((it) => `refused ${it}`),
      ...warnings.map((it) => `warned ${it}`),
    ];
    assert.equal(lines.length, expected ? 1 : 0, lines.join("\n"));
    if (expected) assert.match(lines[0]!, expected);
    const unchanged = reviewChange({ previous: [next], next });
    assert.deepEqual([...unchanged.refusals, ...unchanged.warnings], []);
    const recovery = reviewChange({ ...change, isRecovery: true });
    assert.deepEqual([recovery.refusals, recovery.warnings.length], [[], lines.length]);
    const unknown = reviewChange({ ...change, previous: null });
    assert.deepEqual(unknown.refusals, []);
    assert.ok(unknown.warnings.length >= refusals.length);
  });
}

// Breaks when the step before a rollback disconnects the clients, or when the key turns TLS off.
Deno.test("anonymous changes neither the export nor the hash", () => {
  assert.deepEqual(configOf(exported(SERVER, ANONYMOUS)), configOf(exported(SERVER)));
  assert.match(
    problemsOf(exported('{ psk = "/p" }', ANONYMOUS)).join(),
    /anonymous: tls requires credentials from every client/,
  );
});

// Breaks when the agents never learn that they may create the repository.
Deno.test('key_file = "none" is a change that a running agent applies', () => {
  const [before, after] = [configOf(backup(SSH)), configOf(backup(SSH, NO_KEY))];
  assert.notEqual(before.hash, after.hash);
  const { live, restart } = diffConfigs(before, after, "a");
  assert.deepEqual(restart, []);
  assert.match(live.map(formatChange).join(), /^volumes.data.backup.key_file.*"none"/);
});

// Breaks when the proposed lines are invalid, unsafe or incomplete.
Deno.test("the lines of the advice supply the missing protections", () => {
  const adviceFor = (next: string) => reviewChange({ previous: [], next }).advice;
  const bare = BASE.replaceAll(', store = "/dev/c"', "");
  const lines = adviceFor(bare).filter((line) => line.startsWith("  "));
  const store = lines.pop();
  const next = bare.replaceAll('7788"', `$&,${store}`) + lines.join("\n");
  assert.ok(configOf(next).volumes[0]!.backup!.keyFile);
  assert.deepEqual(reviewChange({ previous: [], next }), {
    refusals: [],
    warnings: [],
    advice: [],
  });
  assert.match(
    adviceFor(next.replace('every = "24h"', "")).join("\n"),
    /^.*no schedule.*\n.*24h"$/,
  );
});
