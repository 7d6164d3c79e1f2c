/** The configuration that is restored after an edit with irreversible parts. */
import assert from "node:assert/strict";
import { fallbackFor } from "../../../src/admin/apply/plan/fallback.ts";
import { configOf } from "../../config/sample.ts";

const links = (name: string) => `links = ["udp://192.0.2.${name.charCodeAt(0)}:6940"]`;
const LAYOUTS: Record<string, (names: string[]) => string> = {
  "headers": (names) => names.map((it) => `[nodes.${it}]\n${links(it)}\n`).join(""),
  "one header": (names) =>
    `[nodes]\n${names.map((it) => `${it} = { ${links(it)} } # x\n`).join("")}`,
  "dotted keys": (names) => names.map((it) => `nodes.${it}.${links(it)}\n`).join(""),
  "inline tables": (names) => `nodes = { ${names.map((it) => `${it} = { ${links(it)} }`)} }\n`,
};
const BEFORE = { nodes: "abc", size: "8MiB", disk: "/dev/old", service: "app" };
type Edit = Partial<typeof BEFORE>;
const EDITS: [Edit, Edit][] = [
  [{}, {}],
  [{}, { size: "1GiB", disk: "/dev/new" }],
  [{}, { nodes: "abcd" }],
  [{}, { nodes: "adc" }],
  [{ nodes: "abcd" }, { nodes: "abc" }],
  [{ nodes: "ab" }, { nodes: "abc" }],
];

for (const [name, layout] of Object.entries(LAYOUTS)) {
  const target = (edit: Edit) => {
    const { nodes, size, disk, service } = { ...BEFORE, ...edit };
    const text = `${layout([...nodes])}[cluster] # a comment
      name = "web"
      ${nodes.length === 2 ? 'quorum = "survivor"' : ""}
      [groups.web]
      prefer = ["${nodes[1]}"]
      resources = ["volume:data", "systemd:${service}"]
      [volumes.data]
      size = "${size}"
      replicas.a = { disk = "/dev/data", address = "192.0.2.1:6941" }
      replicas.${nodes[1]} = { disk = "${disk}", address = "192.0.2.2:6941" }`;
    return { text, config: configOf(text) };
  };
  Deno.test(`only the reversible part of an edit is undone in a file with ${name}`, () => {
    for (const [before, edit] of EDITS) {
      const fallback = fallbackFor(target(before), target({ ...edit, service: "broken" }), "a");
      assert.deepEqual(fallback?.config, target(edit).config);
      assert.match(fallback.text, /# a comment/);
    }
  });
}
