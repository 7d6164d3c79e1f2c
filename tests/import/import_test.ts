import assert from "node:assert/strict";
import { importConfiguration } from "../../src/import/import.ts";
import type { Answers } from "../../src/import/result/answers.ts";
import type { HostFacts } from "../../src/import/result/draft.ts";
import { ImportError, type SourceFile } from "../../src/import/tree/item.ts";
import { DRBD, errorsOf, imported, NOWHERE, sample, topOf } from "./importing.ts";

const EXPECTED = new URL("expected/", import.meta.url).pathname;
const WITNESS = { witness: { name: "witness", addresses: ["203.0.113.9"] } };

/**
 * Registers a test that the import matches its file in `expected/`, and is valid once the answers
 * are given.
 */
function imports(
  name: string,
  files: readonly SourceFile[],
  surroundings: HostFacts,
  answers: Answers,
): void {
  Deno.test(`import: the sample ${name} produces the expected configuration`, () => {
    const { text } = importConfiguration(files, surroundings, {}, true);
    const path = `${EXPECTED}${name}.toml`;
    if (Deno.env.get("BASCULE_REWRITE") === "1") Deno.writeTextFileSync(path, text);
    assert.equal(text, Deno.readTextFileSync(path));
    const complete = importConfiguration(files, surroundings, answers);
    assert.deepEqual(complete.gaps, []);
    assert.deepEqual(errorsOf(complete.text), []);
  });
}

const HEARTBEAT_FILES = sample("2005", "ha.cf", "authkeys", "haresources", "drbd.conf");
/**
 * Simulates running the import on a node of that cluster, where host names and devices can be
 * resolved.
 */
const ON_OLD_NODE: HostFacts = {
  addressesOf: (
    host,
  ) => ({ "serveur-a": ["130.66.201.1"], "serveur-b": ["130.66.201.2"] }[host] ?? []),
  sizeOf: (device) => device === "/dev/drbd0" ? 20 * 2 ** 30 + 512 : undefined,
};
imports("heartbeat-and-drbd-elsewhere", HEARTBEAT_FILES, NOWHERE, { ...WITNESS, sizes: ["20GiB"] });
imports("heartbeat-and-drbd", HEARTBEAT_FILES, ON_OLD_NODE, WITNESS);
imports("drbd-9", sample("drbd9", "drbd.conf"), NOWHERE, { sizes: ["web-0=1GiB", "web-1=2GiB"] });
imports("keepalived", sample("keepalived", "a.conf", "b.conf"), NOWHERE, WITNESS);
imports("pacemaker", sample("pacemaker", "cib.xml", "corosync.conf", "shop.res"), NOWHERE, {
  witness: { name: "carol", addresses: [] },
});

Deno.test("import: the owner of an address is guessed only if no file specifies it", () => {
  const cf = "node a b\nucast eth0 10.0.0.2\nucast eth0 10.0.0.1\n";
  assert.match(
    imported(cf),
    /10\.0\.0\.2 was assigned to a, 10\.0\.0\.1 was assigned to b/,
  );
  const drbd = `resource r { on a { disk /dev/x; address 10.0.0.1:7788; }
    on b { disk /dev/x; address 10.0.0.2:7788; } }`;
  const told = imported(cf, drbd);
  assert.doesNotMatch(told, /was assigned to/);
  assert.match(told, /\[nodes\.a\]\nlinks = \["udp:\/\/10\.0\.0\.1:6940"\]/);
});

Deno.test("import: a missing prefix length is guessed, and the guess is reported", () => {
  const text = imported("a 10.0.0.3 httpd\nb IPaddr::10.0.0.4/24/eth0:1\n");
  assert.match(text, /- the prefix length of 10\.0\.0\.3\/24 is a guess/);
  assert.match(text, /address = "10\.0\.0\.4\/24", interface = "eth0"/);
});

Deno.test("import: mounts of two different volumes each keep their own device", () => {
  const resource = (name: string, minor: number) =>
    `resource ${name} { device /dev/drbd${minor}; disk /dev/${name}; meta-disk internal;
      on a { address 10.0.0.1:778${minor}; } on b { address 10.0.0.2:778${minor}; } }`;
  const haresources = "a drbddisk::x drbddisk::y Filesystem::/dev/drbd1::/one::ext3 " +
    "Filesystem::/dev/drbd2::/two\n";
  const text = imported(resource("x", 1), resource("y", 2), haresources);
  assert.match(text, /\{ kind = "mount", path = "\/one", device = "\/dev\/nbd1", type = "ext3" \}/);
  assert.match(text, /"mount:\/two"/);
});

Deno.test("import: unrecognized or malformed input is rejected with its position and the reason", () => {
  const refused: [string, RegExp][] = [
    ["", /^0: the file is empty/],
    ["Please move this cluster\nbefore next Tuesday\n", /^0:1: the file format is not recognized/],
    ["root@node1:~$ cat r.res\nresource r {\n}\n", /^0:1: this is not a DRBD statement/],
    ["resource r {\n  protocol C\n  disk /dev/x;\n}\n", /^0:2: .* or its semicolon is missing/],
    ["resource r {\n  on a { disk /dev/x; address node1:7788; }\n}", /^0:2: address must be an IP/],
    ["vrrp_instance V {\n  advert_int 0,5\n}\n", /^0:2: advert_int must be a duration, .*"0,5"/],
    ["vrrp_instance V {\n  priority high\n}\n", /^0:2: priority must be a whole number/],
    ["vrrp_instance V {\n  priority {{ rank }}\n}\n", /^0:2: this is a template/],
    ["vrrp_instance V {\n  virtual_ipaddress {\n    $VIP/24\n  }\n}\n", /^0:3: this is a template/],
    ["vrrp_instance V {\n  interface ${DEVICE}\n}\n", /^0:2: this is a template/],
    ["resource r {\n  disk $DISK;\n}\n", /^0:2: this is a template/],
    ["node a b\nkeepalive soon\n", /^0:2: keepalive must be a duration/],
    ["node a b\nauto_failback maybe\n", /^0:2: auto_failback must be "yes" or "no"/],
    ["resource r {\n  on a {\n", /^0:2: the section that begins on this line is not closed/],
    ["resorce r {\n  device /dev/drbd0;\n}\n", /^0:1: the file format is not recognized/],
    ["resource r { }\n}", /^0:2: this } has no matching {/],
    ['resource r {\n  disk "/dev/x;\n}', /^0:2: this quotation mark is never closed/],
    ["primitive a Dummy\ngroup g a b\n", /^0:2: b is not defined/],
    ['primitive a Dummy \\\n  params b="c\n', /^0:2: this quotation mark is never closed/],
    ['<cib>\n<configuration a="1" a="2"/></cib>', /^0:2: this is not well-formed XML: Duplicate/],
    [
      '<!DOCTYPE cib [<!ENTITY a "b">]>\n<cib x="&a;"/>',
      /^0:2: this is not well-formed XML: Named entity isn't defined/,
    ],
    ["<cib>\n<configuration></cib>", /^0:2: this is not well-formed XML: Missing end tag/],
  ];
  for (const [text, why] of refused) {
    assert.throws(
      () => imported(text),
      (error) => error instanceof ImportError && why.test(error.message),
      text,
    );
  }
});

Deno.test("import: errors in the old configuration are listed at the top of the result", () => {
  const text = imported("a 10.0.0.3/24 httpd\na 10.0.0.3/24 ftpd\n");
  assert.match(
    topOf(text),
    /- groups\.ftpd\.resources\[0\]: virtual IP address 10\.0\.0\.3 is already used by groups\.httpd/,
  );
});

Deno.test("import: the password of a stonith_host is not copied to the result", () => {
  const text = imported("node a b\nstonith_host * baytech 10.0.0.3 login sesame\n");
  assert.match(text, /"stonith_host …"/);
  assert.doesNotMatch(text, /sesame/);
});

Deno.test("import: a line break in a quoted setting cannot escape from its comment", () => {
  const old = `resource r { net { shared-secret "top"; ping-int "1\n[nodes.evil]"; }
    on a { disk /dev/x; } }`;
  const { text } = importConfiguration([{ name: "0", text: old }], NOWHERE, {}, true);
  assert.match(text, /nodes\.evil/);
  assert.doesNotMatch(text, /^\[nodes\.evil\]/m);
  assert.doesNotMatch(text, /top"/);
});

Deno.test("import: control characters and quotes in a name still produce valid TOML", () => {
  const files = [{ name: "0", text: 'a 10.0.0.3/24 Thing::\x7f\x01\\"é\n' }];
  const errors = errorsOf(importConfiguration(files, NOWHERE).text);
  assert.match(errors.join(), /a cluster needs at least 2 nodes/);
  assert.doesNotMatch(errors.join(), /ontrol/);
});

Deno.test("a cluster without its own timeout gets the one that init writes", () => {
  for (const old of [DRBD, "node a b\nkeepalive 200ms\n"]) {
    assert.match(imported(old), /^deadtime = "3s"$/m);
    assert.doesNotMatch(imported(old), /The usual values/);
  }
  const short = imported("node a b\nkeepalive 200ms\ndeadtime 1\n");
  assert.match(short, /do not survive a crash of the agent[^]*^deadtime = "1s"$/m);
});
