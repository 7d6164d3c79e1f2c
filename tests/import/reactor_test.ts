/** The meaning of drbd-reactor's settings is preserved or reported. */

import assert from "node:assert/strict";
import { readFiles } from "../../src/cli/import/old_files.ts";
import { parseConfig } from "../../src/config/parse.ts";
import { importConfiguration } from "../../src/import/import.ts";
import { DRBD, imported, importedWith, NOWHERE, topOf } from "./importing.ts";

const promoter = (body: string, name = "r0") =>
  `[[promoter]]\n[promoter.resources.${name}]\n${body}\n`;
const start = (...entries: string[]) => `start = ${JSON.stringify(entries)}\n`;

function result(body: string, ...more: string[]) {
  const text = importedWith({ survivor: true, sizes: ["1GiB"] }, promoter(body), DRBD, ...more);
  const { groups, volumes } = parseConfig(text, "").config!;
  assert.equal(groups.length, 1);
  return { top: topOf(text), group: groups[0]!, volume: volumes[0]! };
}

Deno.test("import: a promoter's start list follows its volumes in the same order", () => {
  const { group, top } = result(start(
    "drbd-reconfigure-suspend-or-error@r0.service",
    "ocf:heartbeat:Filesystem fs device=/dev/drbd/by-res/r0/0 directory=/srv fstype=xfs",
    "srv-my\\x2dshop.mount",
    "ocf:heartbeat:IPaddr2 vip\n ip=10.0.0.9 cidr_netmask=24 lvs_support=true",
    "shop.service",
  ));
  assert.deepEqual(group.resources.map(({ id }) => id), [
    "volume:r0",
    "mount:/srv",
    "systemd:srv-my\\x2dshop.mount",
    "ip:10.0.0.9/24",
    "systemd:shop",
  ]);
  assert.match(top, /"mount:\/srv\/my-shop".*\/dev\/nbd0 instead of \/dev\/drbd0/);
  assert.match(top, /"lvs_support=true" of vip/);
  assert.match(top, /the unit operates DRBD/);
  assert.match(top, /drbd-services@r0\.target[^]*reactor\*\.conf/);
});

Deno.test("import: a promoter's resource agent keeps its name and its parameters", () => {
  // Breaks when an iSCSI logical unit gets a new serial number, which derives from that name.
  const words =
    `path=/dev/drbd0 a='x "y' b="\\"=\\q" c=x\\ y#z \\\n d password='open sesame' # e=1`;
  const { group: { resources: [, agent] }, top } = result(start(`ocf:x:lun lu1 ${words}`));
  assert.ok(agent?.kind === "ocf");
  assert.deepEqual([agent.name, agent.monitorInterval], ["lu1_r0", 30_000]);
  assert.deepEqual(agent.parameters, {
    path: "/dev/nbd0",
    a: 'x "y',
    b: '"=\\q',
    c: "x y#z",
    d: "",
    password: "open sesame",
  });
  assert.doesNotMatch(top, /OCF_RESOURCE_INSTANCE/);
  const renamed = result(start(`ocf:x:lun lu-1 ${words}`)).top;
  assert.match(renamed, /different OCF_RESOURCE_INSTANCE[^]*contains a password/);
  assert.doesNotMatch(renamed, /sesame/);
});

Deno.test("import: a promoter's policies are translated or reported", () => {
  const preferred = 'preferred-nodes = ["b", "x", "a"]\n';
  const { group, top } = result(preferred);
  assert.deepEqual([group.prefer, group.failback], [["b", "a"], "now"]);
  assert.match(top, /"x" of r0: .*no such node/);
  assert.equal(result(`${preferred}preferred-nodes-policy = "start-only"`).group.failback, "never");
  assert.equal(result('on-disk-detach = "fail-over"').volume.onIoError, "hand-over");
  assert.match(top, /loses quorum/);
  assert.doesNotMatch(result('on-quorum-loss = "freeze"').top, /loses quorum/);
  for (
    const line of [
      'target-as = "Wants"',
      'on-drbd-demote-failure = "reboot"',
      "secondary-force = false",
      "unknown = [1]",
      "[[umh]]",
      "[[prometheus]]",
      "[promoter.unknown]",
    ]
  ) {
    assert.match(result(line).top, /- 0:3, /, line);
  }
});

Deno.test("import: a promoter's shell commands run in order until one fails", () => {
  const list = start("drbdadm primary r0", "echo /dev/drbd0; exit", "echo 2; exit 3", "echo 3");
  const { group: { resources: [, command] }, top } = result(`runner = "shell"\n${list}`);
  assert.ok(command?.kind === "command");
  const { code, stdout } = new Deno.Command(command.start[0]!, { args: command.start.slice(1) })
    .outputSync();
  assert.deepEqual([code, new TextDecoder().decode(stdout)], [3, "/dev/nbd0\n2\n"]);
  assert.match(top, /write the stop command[^]*the command operates DRBD/);
});

Deno.test("import: the copies of a promoter on several nodes become one group", () => {
  const body = start("ocf:x:y z");
  assert.doesNotMatch(result(body, promoter(body)).top, /settings differ/);
  assert.match(
    result(body, promoter(start("ocf:x:y z a=1"))).top,
    /2:2, "r0": the settings differ/,
  );
});

Deno.test("import: a missing DRBD resource and LINSTOR's placeholder are reported", () => {
  assert.match(topOf(imported(promoter("unknown = 1"))), /r0 is not defined[^]*"unknown 1"/);
  const generated = DRBD.replace("on b {", "$& disk /dev/drbd/this/is/not/used;");
  assert.match(topOf(imported(generated)), /set the disk of volume r0 on b[^]*linstor-satellite/);
});

Deno.test("import: a malformed promoter is refused with its position", () => {
  for (
    const line of [
      'start = "a.service"',
      "start = [[]]",
      "start = ?",
      'runner = "cron"',
      start("ocf:x:y"),
      start("ocf:x:y a=1"),
      start("ocf:x:y z a='1"),
      start("{{ unit }}"),
    ]
  ) {
    assert.throws(() => imported(promoter(line)), /^ImportError: 0:3: /, line);
  }
});

Deno.test("import: the enabled snippets of drbd-reactor are read", () => {
  const directory = Deno.makeTempDirSync();
  const files = {
    "main": `snippets = "${directory}"\n[[log]]\nlevel = "info"\n`,
    "on.toml": promoter(start("a.service"), "on"),
    "off.toml.disabled": promoter(start("b.service"), "off"),
  };
  try {
    for (const [name, text] of Object.entries(files)) {
      Deno.writeTextFileSync(`${directory}/${name}`, text);
    }
    for (const names of [["main"], Object.keys(files)]) {
      const { text } = importConfiguration(
        readFiles(names.map((it) => `${directory}/${it}`)),
        NOWHERE,
        {},
        true,
      );
      assert.deepEqual(text.match(/^\[groups.*/gm), ["[groups.on]"]);
      assert.doesNotMatch(topOf(text), /main:/);
    }
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
