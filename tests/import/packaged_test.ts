/**
 * Imports the example files in Debian's packages. They are downloaded, because their licences do
 * not allow including them in this repository.
 */
import assert from "node:assert/strict";
import { basename } from "node:path";
import { gunzipSync } from "node:zlib";
import { parseConfig } from "../../src/config/parse.ts";
import { importConfiguration } from "../../src/import/import.ts";
import { must } from "../e2e/network.ts";
import { testUnless, whyNot } from "../needs.ts";
import { NOWHERE } from "./importing.ts";

const NAME = "import: the examples of Debian's heartbeat, drbd-utils and keepalived are converted";
const FETCH = 'cd "$0" && apt-get -qq download heartbeat drbd-utils keepalived && ' +
  'for each in *.deb; do dpkg-deb -x "$each" .; done';
/** The errors that are expected because the examples are incomplete or themselves invalid. */
const OPEN = /at least 3 voters|the array of links is empty|add size = |is already used by/;

function textAt(path: string): string {
  const bytes = Deno.readFileSync(path);
  return new TextDecoder().decode(path.endsWith(".gz") ? gunzipSync(bytes) : bytes);
}

function imported(paths: readonly string[], edit = (text: string) => text): string {
  const files = paths.map((path) => ({ name: basename(path, ".gz"), text: edit(textAt(path)) }));
  const { text } = importConfiguration(files, NOWHERE, {}, true);
  const errors = parseConfig(text, "").problems.filter(({ severity }) => severity === "error");
  assert.deepEqual(errors.filter(({ message }) => !OPEN.test(message)), [], paths.join());
  return text;
}

function ofHeartbeat(doc: string): void {
  // Uncomment the example directives, which have no space after the "#".
  const edit = (text: string) => text.replace(/^#(?!node-name)(?=[a-z\d])/gm, "");
  const text = imported(
    ["ha.cf.gz", "haresources.gz", "authkeys"].map((it) => `${doc}/${it}`),
    edit,
  );
  assert.match(text, /^keepalive = "2s"\ndeadtime = "30s"$/m);
  assert.match(text, /kind = "mount", path = "\/data1", device = "\/dev\/sda1"/);
  assert.doesNotMatch(text, /mysecretpassword/);
  const carried =
    /^(keepalive|\w+time|initdead|serial|ucast|auto_failback|watchdog|node|ping)\s|ipfail$/;
  for (const [index, line] of edit(textAt(`${doc}/ha.cf.gz`)).split("\n").entries()) {
    if (/^\w/.test(line) && !carried.test(line)) {
      assert.ok(text.includes(`ha.cf:${index + 1},`), line);
    }
  }
}

function ofDrbd(path: string): void {
  const text = imported([path]);
  assert.match(text, /^wurzel = \{ disk = "\/dev\/vg_wurzel\/lg_example", .*"192.168.47.1:7780"/m);
  assert.match(text, /drbd.conf.example:\d+, "resource \S+": a volume has at most two/);
}

function ofKeepalived(folder: string): void {
  let addresses = 0;
  for (const { name } of Deno.readDirSync(folder)) {
    if (!name.startsWith("keepalived.conf.")) continue;
    const text = imported([`${folder}/${name}`]);
    for (
      const [block] of textAt(`${folder}/${name}`).matchAll(/^\s*virtual_ipaddress\s*\{[^}]*/gm)
    ) {
      for (const [, address] of block.matchAll(/^\s*((?:\d+\.){3}\d+)/gm)) {
        assert.ok(text.includes(`${address}/`), `${name}: ${address}`);
        addresses++;
      }
    }
  }
  assert.ok(addresses > 20);
}

const LISTS = "apt-cache show heartbeat drbd-utils keepalived";
testUnless(
  whyNot(["apt-get"], [LISTS, 'the package lists from "apt-get update"']),
  NAME,
  async () => {
    const folder = await Deno.makeTempDir({ prefix: "bascule-import-" });
    try {
      await must(["sh", "-c", FETCH, folder], 300_000);
      ofHeartbeat(`${folder}/usr/share/doc/heartbeat`);
      ofDrbd(`${folder}/usr/share/doc/drbd-utils/examples/drbd.conf.example`);
      ofKeepalived(`${folder}/usr/share/doc/keepalived/samples`);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
);
