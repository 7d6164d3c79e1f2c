import assert from "node:assert/strict";
import { findGaps, sharedSymbols } from "../../tools/doc_lint.ts";
import { linesOfCode } from "../../tools/source_tree.ts";

const FIXTURES = new URL("fixtures/", import.meta.url);

Deno.test("the documentation check reports exactly the symbols without a docstring", () => {
  const { stdout, success } = new Deno.Command(Deno.execPath(), {
    args: ["doc", "--json", "--quiet", new URL("documentation.ts", FIXTURES).pathname],
    stdin: "null",
  }).outputSync();
  assert.ok(success);
  const gaps = findGaps(
    JSON.parse(new TextDecoder().decode(stdout)),
    FIXTURES.href,
    (_, name) => name !== "Alias",
  );
  assert.deepEqual(gaps.map((gap) => gap.what).sort(), [
    "exported function silent has no docstring",
    "exported interface Undocumented has no docstring",
    "exported variable unknown has no docstring",
  ]);
  const silent = gaps.find((gap) => gap.what.includes("silent"));
  assert.equal(silent?.where, "documentation.ts:13");
});

Deno.test("an unknown format of deno doc is refused rather than misread", () => {
  assert.throws(() => findGaps({ version: 3, nodes: {} }, "file:///", () => true), /version 3/);
});

Deno.test("only a symbol that another top-level folder imports needs a docstring", () => {
  const isShared = sharedSymbols([
    { from: "src/agent/a.ts", to: "src/nbd/b.ts", typeOnly: false, names: ["direct"] },
    { from: "src/agent/a.ts", to: "src/nbd/mod.ts", typeOnly: true, names: ["Indirect"] },
    { from: "src/nbd/c.ts", to: "src/nbd/b.ts", typeOnly: false, names: ["internal"] },
  ]);
  const names = ["direct", "Indirect", "internal"];
  assert.deepEqual(names.filter((name) => isShared("src/nbd/b.ts", name)), ["direct", "Indirect"]);
});

Deno.test("the length limits count code and blank lines, but not comments", () => {
  assert.equal(
    linesOfCode("/**\n * A.\n */\na(); // B.\n\n  // C.\n/* D. */ b();\n/** E. */\n"),
    3,
  );
});

// Breaks when a function that is too long can be made to fit by packing its lines.
Deno.test("packed lines are as long as the same facts in separate statements", () => {
  const forms: [packed: string, plain: string][] = [
    ["const [a, b, c] = [1, 2, 3];", "const a = 1;\nconst b = 2;\nconst c = 3;"],
    ["f(a && b || c && d);", "const x = a && b;\nconst y = c && d;\nf(x || y);"],
    ["f(a ? b : c ? d : e);", "const x = c ? d : e;\nf(a ? b : x);"],
  ];
  for (const [packed, plain] of forms) {
    assert.equal(linesOfCode(packed), linesOfCode(plain), packed);
  }
  assert.equal(linesOfCode('const [a, b] = f(c?.d ?? "x && y || z"); // a && b && c'), 1);
});
