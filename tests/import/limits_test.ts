/** Deep input is refused clearly, and large input is processed without quadratic work. */

import assert from "node:assert/strict";
import { sized } from "../size.ts";
import { cib, errorsOf, imported, unit } from "./importing.ts";

const DEPTH = 20_000;

Deno.test("import: deep nesting is refused with its position", () => {
  const deep = [
    cib("<group>".repeat(DEPTH) + "</group>".repeat(DEPTH)),
    `resource r {\n${"net {".repeat(DEPTH)}${"}".repeat(DEPTH)}}`,
    `vrrp_instance V {\n${"a {".repeat(DEPTH)}`,
    `Cluster Name: a\n${
      Array.from({ length: 99 }, (_, n) => `${" ".repeat(n)}Group: g\n`).join("")
    }`,
  ];
  for (const text of deep) assert.throws(() => imported(text), /0:\d+: this is nested too deeply/);
});

Deno.test("check: deep nesting is refused with its position", () => {
  for (const [open, close] of [["[", "]"], ["{ a = ", " }"]] as const) {
    const text = `\nx = ${open.repeat(DEPTH)}1${close.repeat(DEPTH)}\n`;
    assert.match(errorsOf(text).join(), /bascule\.toml:2:\d+: .*nested too deeply/);
  }
});

// Quadratic work on these inputs takes many minutes, so the runner's time limit would end the test.
Deno.test("import: long runs of blank lines and spaces are read", () => {
  for (const filler of ["\n", " ", " \n"]) {
    assert.match(imported(`${filler.repeat(300_000)}node a b\n`), /\[nodes\.b\]/);
  }
});

Deno.test("import: a long chain of ordering constraints is sorted", () => {
  const ids = Array.from(
    { length: sized(1000, 20_000) },
    (_, n) => `u${n}`,
  );
  const constraints = ids.slice(1).map((id, index) =>
    `<rsc_colocation rsc="${id}" with-rsc="u${index}" score="INFINITY"/>
    <rsc_order first="${id}" then="u${index}"/>`
  );
  const text = imported(cib(ids.map((id) => unit(id)).join(""), constraints.join("")));
  assert.deepEqual([...text.matchAll(/"systemd:(\w+)"/g)].map(([, id]) => id), ids.toReversed());
});
