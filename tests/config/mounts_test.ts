import assert from "node:assert/strict";
import { firstChanged } from "../../src/config/changes/resource_changes.ts";
import { parseConfig } from "../../src/config/parse.ts";
import { configOf, type Edit, edited, problemsOf, reports } from "./sample.ts";

const IP = '"ip:192.0.2.3/24"';

Deno.test("configuration: a mount can specify its device, type and options", () => {
  const table = `{ kind = "mount", path = "//srv/./www/", device = "/dev/vg0/www", type = "xfs", ` +
    `options = "noatime,nodev", monitor_interval = "1s" }`;
  const mount = configOf(edited([IP, table])).groups[0]?.resources[2];
  assert.ok(mount?.kind === "mount");
  const { id, path, device, type, options, monitorInterval } = mount;
  assert.deepEqual([id, path, device], ["mount:/srv/www", "/srv/www", "/dev/vg0/www"]);
  assert.deepEqual([type, options, monitorInterval], ["xfs", "noatime,nodev", 1000]);
});

// Breaks when the hash of an existing file changes, or when turning flushes off restarts a service.
Deno.test("configuration: flush is on by default, and its change restarts no resource", () => {
  const [plain, on, off] = ["", ", flush = true", ", flush = false"].map((key) =>
    configOf(edited([IP, `{ kind = "mount", path = "/srv"${key} }`]))
  );
  assert.equal(on!.hash, plain!.hash);
  assert.notEqual(off!.hash, plain!.hash);
  assert.equal(firstChanged(plain!.groups[0]!.resources, off!.groups[0]!.resources), null);
});

const DEVICES: readonly Edit[] = [
  ['size = "20GiB"', 'size = "20GiB"\ndevice = "/dev/nbd0"'],
  ['size = "512MiB"', 'size = "512MiB"\ndevice = "/dev/nbd1"'],
];

Deno.test("configuration: a mount uses the nearest preceding volume by default", () => {
  const [data, www, , logs] = configOf(edited(
    ...DEVICES,
    ['"volume:data"', '"volume:data", "mount:/srv/www"'],
    [IP, '"mount:/var/log/www"'],
  )).groups[0]!.resources;
  assert.ok(data?.kind === "volume" && www?.kind === "mount" && logs?.kind === "mount");
  assert.deepEqual([www.device, logs.device], ["/dev/nbd0", "/dev/nbd1"]);
  assert.deepEqual([www.path, logs.path], ["/srv/www", "/var/log/www"]);
});

Deno.test("configuration: the stop timeout of a mount defaults to five minutes", () => {
  const table = (key: string) => `{ kind = "mount", path = "/srv", device = "/dev/sdd"${key} }`;
  const timeouts = ["", `, stop_timeout = "30s"`].map((key) =>
    configOf(edited([IP, table(key)])).groups[0]?.resources[2]?.stopTimeout
  );
  assert.deepEqual(timeouts, [300_000, 30_000]);
});

reports("a mount of the device of a later volume", [
  ...DEVICES,
  ['"volume:logs"', '{ kind = "mount", path = "/srv", device = "/dev/nbd1" }, "volume:logs"'],
], [
  "34:45: groups.web.resources[1].device: /dev/nbd1 is the device of volume logs, which does " +
  'not come before this mount in its group; put "volume:logs" before it',
]);

Deno.test("configuration: a mounted volume gets a device link that does not affect the hash", () => {
  const text = edited([IP, '{ kind = "mount", path = "/srv", volume = "data", fsck = "always" }']);
  const [one, other] = ["/run/a", "/run/b"].map((runtime) =>
    parseConfig(text, "file", { runtime }).config!
  );
  assert.deepEqual(one!.volumes.map(({ device }) => device), ["auto", undefined]);
  const mount = one!.groups[0]!.resources[2];
  assert.ok(mount?.kind === "mount");
  assert.deepEqual([mount.volume, mount.device, mount.fsck], ["data", "/run/a/data.dev", "always"]);
  assert.equal(one!.hash, other!.hash);
});

reports("a mount of an unknown volume, and one with both a volume and a device", [[
  IP,
  '{ kind = "mount", path = "/a", volume = "date" },\n' +
  '{ kind = "mount", path = "/b", volume = "data", device = "/dev/sdd" }',
]], [
  '33:43: groups.web.resources[2].volume: there is no volume "date"; did you mean "data"?',
  "34:58: groups.web.resources[3].device: a mount takes either volume or device, not both; " +
  "remove one of them",
]);

reports("a mount that precedes its volume", [[
  '"volume:data",\n',
  '"mount:/srv", "volume:data",\n',
]], [
  "31:3: groups.web.resources[0]: no volume comes before this mount in its group; put " +
  '"volume:NAME" before it, or specify a device: { kind = "mount", path = "/srv", device = ' +
  '"/dev/…" }',
]);

reports("invalid mount points", [[
  IP,
  ["srv", "/", "/srv/../etc", ""].map((path) =>
    `{ kind = "mount", path = "${path}", device = "/dev/sdd" }`
  ).join(", "),
]], [
  '33:28: groups.web.resources[2].path: "srv" is not an absolute path; start it with /',
  "33:83: groups.web.resources[3].path: / cannot be used as a mount point; specify a " +
  "directory, as in mount:/srv",
  '33:136: groups.web.resources[4].path: "/srv/../etc" contains ".."; write the path without it',
  '33:199: groups.web.resources[5].path: "" is not an absolute path; start it with /',
]);

reports("a duplicate mount point", [[
  IP,
  `{ kind = "mount", path = "/srv", device = "/dev/sdd" }, ` +
  `{ kind = "mount", path = "/srv/", device = "/dev/sde" }`,
]], [
  "33:84: groups.web.resources[3].path: mount point /srv is already used by " +
  "groups.web.resources[2].path (line 33); it can be used only once",
]);

const mountOf = (path: string, device: string) =>
  `{ kind = "mount", path = "${path}", device = "/dev/${device}" }`;

Deno.test("configuration: a nested mount is accepted after its parent mount", () => {
  const mounts = [mountOf("/srv", "sdd"), mountOf("/srv/a/b", "sde"), mountOf("/srv2", "sdf")];
  assert.equal(configOf(edited([IP, mounts.join(", ")])).groups[0]?.resources.length, 5);
});

reports("a mount that would hide an earlier mount", [
  [IP, `${mountOf("/srv/a/b", "sdd")}, ${mountOf("/srv", "sde")}`],
], [
  "33:88: groups.web.resources[3].path: /srv and the mount of groups.web.resources[2].path " +
  "(line 33) could hide each other; put both in one group, with /srv first",
]);

reports("nested mounts in different groups", [
  [IP, mountOf("/srv", "sdd")],
  ["[groups.web]", `[groups.first]\nresources = [${mountOf("/srv/a", "sde")}]\n[groups.web]`],
], [
  "35:28: groups.web.resources[2].path: /srv and the mount of groups.first.resources[0].path " +
  "(line 29) could hide each other; put both in one group, with /srv first",
]);

reports("a file system that is mounted twice", [[
  IP,
  `${mountOf("/a", "sdd")}, ${mountOf("/b", "sdd")}`,
]], [
  "33:97: groups.web.resources[3].device: the file system of /dev/sdd is already used by " +
  "groups.web.resources[2].device (line 33); it can be used only once",
]);

reports("mount options with spaces, and an empty file system type", [[
  IP,
  `{ kind = "mount", path = "/srv", device = "/dev/sdd", options = "-o noatime, nodev", type = "" }`,
]], [
  '33:67: groups.web.resources[2].options: "-o noatime, nodev" is not a comma-separated list ' +
  'of options without spaces; write "noatime,nodev"',
  '33:95: groups.web.resources[2].type: "" is not a valid file system type; write for example ' +
  '"ext4" or "xfs"',
]);

Deno.test("configuration: a mount that hides the agent's files causes a warning", () => {
  const { problems } = parseConfig(edited([IP, '"mount:/data"']), "file", { state: "/data/state" });
  assert.match(JSON.stringify(problems), /mount:\/data hides \/data\/state, which the agent needs/);
});

reports("a mount of an NBD device that may be assigned to a volume", [
  ['size = "20GiB"', 'size = "20GiB"\ndevice = "auto"'],
  [IP, '{ kind = "mount", path = "/srv", device = "/dev/nbd0" }'],
], [
  "34:45: groups.web.resources[2].device: warning: volume data uses any free NBD device, so " +
  '/dev/nbd0 may belong to something else; to mount that volume, write volume = "data" ' +
  "instead of device",
]);

const bind = (path: string, source: string, more = "") =>
  `{ kind = "mount", path = "${path}", bind = "${source}"${more} }`;

Deno.test("configuration: both notations of a bind mount give the same resource", () => {
  const fstab = '{ kind = "mount", path = "/var/lib/db", device = "/srv/db", type = "none", ' +
    'options = "bind,ro" }';
  const [one, other] = [bind("/var/lib/db", "/srv//db/", ', options = "ro"'), fstab].map((table) =>
    parseConfig(edited([IP, `"mount:/srv", ${table}, ${bind("/opt/db", "/srv/db")}`]), "")
  );
  assert.deepEqual([one!.problems, other!.problems], [[], []]);
  assert.equal(one!.config!.hash, other!.config!.hash);
  const mount = one!.config!.groups[0]!.resources[3];
  assert.ok(mount?.kind === "mount");
  assert.deepEqual([mount.device, mount.options, mount.volume], ["/srv/db", "bind,ro", undefined]);
});

Deno.test("configuration: a bind mount needs a source that its group has mounted", () => {
  const db = bind("/var/lib/db", "/srv/db");
  const disk = '{ kind = "mount", path = "/srv", device = "/dev/sdd" }';
  const cases: [string, RegExp][] = [
    [db, /^warning: the source \/srv\/db is not on an earlier mount of this group/],
    [`${db}, "mount:/srv"`, /^error: \/srv would hide the source of a bind mount/m],
    [`${db}]\n[groups.other]\nresources = [${disk}`, /^error: \/srv would hide the source/m],
    [`${disk}]\n[groups.other]\nresources = [${db}`, /^error: .* which another group mounts/],
    [bind("/opt", "/opt/db"), /^error: \/opt would hide the source/m],
    ['{ kind = "mount", path = "/a", options = "bind" }', /^error: this bind mount has no source/],
    ...['volume = "data"', 'device = "/dev/sdd"', 'fsck = "always"', "flush = false"].map((
      key,
    ): [string, RegExp] => [
      `"mount:/srv", ${bind("/a", "/srv/a", `, ${key}`)}`,
      /^error: this key does not apply to a bind mount/,
    ]),
  ];
  for (const [resources, expected] of cases) {
    const { problems } = parseConfig(edited([IP, resources]), "");
    assert.match(problems.map((one) => `${one.severity}: ${one.message}`).join("\n"), expected);
  }
});

Deno.test("configuration: a service that is listed before its mount causes a warning", () => {
  const warnings = (resources: string) =>
    problemsOf(edited(...DEVICES, [IP, resources])).filter((it) => it.includes("starts before"));
  const lvm = '{ kind = "mount", path = "/srv", device = "/dev/vg/srv" }';
  assert.match(warnings('"systemd:db", "mount:/srv"').join(), /list systemd:db after mount:\/srv/);
  assert.equal(warnings('"systemd:db", "mount:/srv", "systemd:web"').length, 1);
  assert.deepEqual(warnings('"mount:/srv", "systemd:db"'), []);
  assert.deepEqual(warnings(`"systemd:unlock", ${lvm}, "systemd:db"`), []);
  assert.deepEqual(warnings('"heartbeat:portblock", "mount:/srv", "systemd:db"'), []);
});
