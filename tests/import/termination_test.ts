/** Whatever its input is, an import ends with a result, or with an error that names the file. */

import assert from "node:assert/strict";
import { type Format, formatOf } from "../../src/import/format.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { SEED } from "../seed.ts";
import { sized } from "../size.ts";
import { type Input, outcomesOf } from "./bounded_import.ts";
import { cib, DRBD, sample, unit } from "./importing.ts";
import { mutated } from "./mutations.ts";

const ROUNDS = sized(100, 2000);

/** The valid inputs of each reader. The first file of an input has the reader's format. */
const ORIGINALS: Readonly<Record<Format, readonly Input[]>> = {
  drbd: [sample("2005", "drbd.conf"), sample("drbd9", "drbd.d/web.res")],
  heartbeat: [sample("2005", "ha.cf", "haresources")],
  keepalived: [sample("keepalived", "a.conf", "b.conf")],
  haresources: [sample("2005", "haresources", "ha.cf", "drbd.conf")],
  cib: [sample("pacemaker", "cib.xml", "shop.res"), sample("shells", "cib.xml")],
  crm: [sample("shells", "crm.txt")],
  pcs: ["0.9", "0.11", "0.12"].map((version) => sample("shells", `pcs-${version}.txt`)),
  corosync: [sample("pacemaker", "corosync.conf")],
  reactor: [[...sample("reactor", "web.toml"), ...sample("drbd9", "drbd.d/web.res")]],
  authkeys: [sample("2005", "authkeys", "ha.cf")],
};

function mutatedInputs(format: string, originals: readonly Input[]): Input[] {
  const random = SeededRandom.named(SEED, format);
  return Array.from({ length: ROUNDS }, () => {
    const [first, ...others] = random.pick(originals);
    assert.equal(formatOf(first!, true), format);
    return [{ ...first!, text: mutated(first!.text, random) }, ...others]
      .map(({ name, text }) => ({ name, text }));
  });
}

Deno.test("import: every reader ends on mutated input", async (t) => {
  const readers = Object.entries(ORIGINALS).map(([format, originals]) => ({
    format,
    inputs: mutatedInputs(format, originals),
  }));
  const outcomes = await outcomesOf(readers.flatMap(({ inputs }) => inputs));
  for (const { format, inputs } of readers) {
    const own = outcomes.splice(0, ROUNDS);
    await t.step(format, () => {
      for (const [round, { kind, text }] of own.entries()) {
        const files = inputs[round]!;
        const namesFile = files.some(({ name }) => text.startsWith(`${name}:`));
        const isRight = kind === "result" || kind === "refusal" && namesFile;
        assert.ok(isRight, `${text}\nThe input was:\n${files[0]!.text}`);
      }
      assert.equal(own.length, ROUNDS, "an earlier reader has ended the child process");
      const results = own.filter(({ kind }) => kind === "result").length;
      assert.ok(results >= ROUNDS / 10, `only ${results} inputs have reached the translation`);
    });
  }
});

Deno.test("import: input that would keep a loop from ending is refused or reported", async () => {
  const crm = (rest: string) => `node a\nnode b\nprimitive ip IPaddr2 \\\n ${rest}`;
  const blanks = /^0:4: remove the spaces around "="/;
  const twoVolumes = (first: string, second: string) =>
    DRBD.replace(
      "device /dev/drbd0;",
      `volume 0 { device ${first}; } volume 1 { device ${second}; }`,
    );
  const ports = (port: string) =>
    twoVolumes("minor 0", "minor 1")
      .replace(/\}$/, `connection { host a port ${port}; host b port 7000; } }`);
  const id = "a".repeat(60);
  const located = (pattern: string) =>
    cib(unit(id), `<rsc_location id="l" rsc-pattern="${pattern}" node="a" score="1"/>`);
  const notSimple = /only a simple rsc-pattern/;
  const cases: readonly (readonly [string, RegExp])[] = [
    [crm("params ip = 192.0.2.3"), blanks],
    [crm("params ip =192.0.2.3"), blanks],
    [crm("= 192.0.2.3"), blanks],
    [crm("op monitor interval = 10s"), blanks],
    ["node a\nnode b\n\nproperty stonith-enabled = false", blanks],
    [`${crm("ip=192.0.2.3")}\nWARNING: a = b`, /"ip:192\.0\.2\.3/],
    [twoVolumes(`minor ${2 ** 53}`, `minor ${2 ** 53}`), /^0:1: device must be /],
    [ports("http"), /^0:2: host must be /],
    [ports("9".repeat(30)), /^0:2: host must be /],
    [ports("7000"), /10\.0\.0\.1:7001/],
    [located("^([a-z]+-?)+_ip$"), notSimple],
    [located(`${".*".repeat(20)}_ip`), notSimple],
    [located("^a+.*"), /^prefer = \["a"\]/m],
  ];
  const outcomes = await outcomesOf(cases.map(([text]) => [{ name: "0", text }]));
  for (const [index, [text, message]] of cases.entries()) {
    assert.match(outcomes[index]!.text, message, `${outcomes[index]!.text}\n${text}`);
  }
});
