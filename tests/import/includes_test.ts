/** Includes are followed on disk, by the reader that also substitutes keepalived's variables. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { dirname } from "node:path";
import { readFiles } from "../../src/cli/import/old_files.ts";
import { importConfiguration } from "../../src/import/import.ts";
import { ran, sh } from "../shell.ts";
import { NOWHERE } from "./importing.ts";

/** Writes the files, and imports the named ones. `DIR` stands for their directory. */
function importedFrom(
  files: Readonly<Record<string, string | Uint8Array>>,
  ...names: string[]
): string {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-import-" });
  try {
    for (const [name, content] of Object.entries(files)) {
      Deno.mkdirSync(dirname(`${directory}/${name}`), { recursive: true });
      const bytes = typeof content === "string"
        ? Buffer.from(content.replaceAll("DIR", directory))
        : content;
      Deno.writeFileSync(`${directory}/${name}`, bytes);
    }
    const { text } = importConfiguration(
      readFiles(names.map((it) => `${directory}/${it}`)),
      NOWHERE,
    );
    return text.replace(/\n# {3}/g, " ").replaceAll(directory, "DIR");
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

const instance = (lines: string) => `vrrp_instance V {\n${lines}\n}\n`;
const ADDRESS = "virtual_ipaddress {\n10.0.0.5/24\n}";

Deno.test("import: an include pattern can use variables and wildcards", () => {
  // Breaks when the patterns are taken from the text before the substitution.
  for (
    const lines of [
      "include ${_PWD}/parts/one/ip",
      "$PART=one # the only part\ninclude parts/${PART}/ip ! the address",
      'includer "parts/*/i[p]"',
      "include parts/one/*",
      "include parts/next",
    ]
  ) {
    const files = {
      "main": instance(lines),
      "parts/one/ip": ADDRESS,
      "parts/one/old/ip": "a directory is skipped",
      "parts/next": "include ${_PWD}/one/ip",
    };
    const text = importedFrom(files, "main");
    assert.match(text, /"ip:10\.0\.0\.5\/24"/, lines);
    assert.doesNotMatch(text, /no such file|_PWD/, lines);
  }
});

Deno.test("import: a variable has the value of its last definition in any file", () => {
  const files = {
    main: "$IP=10.0.0.1\ninclude values\n" + instance("include ip") + "$IP=10.0.0.9\n",
    values: "$IP=10.0.0.5 # a comment is not part of the value\n",
    ip: "virtual_ipaddress {\n${IP}/24\n}\n",
  };
  for (const names of [["main"], ["ip", "values", "main"]]) {
    assert.match(importedFrom(files, ...names), /resources = \[\n {2}"ip:10\.0\.0\.5\/24",\n\]/);
  }
});

Deno.test("import: each node follows its own includes, and errors name the included file", () => {
  const files = {
    "main": "include ids\n" + instance(`${ADDRESS}\ninclude \${_INSTANCE}.inc`),
    "ids": "@a $X=1\n@b $X=2\n",
    "a.inc": "priority 10",
    "b.inc": "priority 20",
  };
  assert.match(importedFrom(files, "main"), /prefer = \["b", "a"\]/);
  const broken = { ...files, "b.inc": "\npriority high" };
  assert.throws(() => importedFrom(broken, "main"), /b\.inc:2: priority must be/);
});

Deno.test("import: paths that may differ on the nodes are reported", () => {
  const own = importedFrom({ a: instance(`${ADDRESS}\nnotify \${_PWD}/n`) }, "a");
  assert.match(own, /"notify DIR\/n": \$\{_PWD\} was replaced with DIR; /);
  const files = { a: instance("include DIR/ip"), b: instance("include DIR/ip"), ip: ADDRESS };
  assert.match(importedFrom(files, "a", "b"), /read from the machine that runs the import/);
  assert.doesNotMatch(importedFrom(files, "a"), /read from the machine/);
});

Deno.test("import: reports tell the included files of two nodes apart", () => {
  const main = instance(`${ADDRESS}\ninclude part`);
  const files = { "a/main": main, "a/part": "smtp_alert", "b/main": main, "b/part": "smtp_alert" };
  assert.match(importedFrom(files, "b/main", "a/main"), /DIR\/a\/part:1, .*DIR\/b\/part:1, /);
});

Deno.test("import: a file in UTF-16 is read like one in UTF-8", () => {
  const text = instance(ADDRESS);
  const littleEndian = Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le");
  for (const main of [littleEndian, Buffer.from(littleEndian).swap16()]) {
    assert.equal(importedFrom({ main }, "main"), importedFrom({ main: text }, "main"));
  }
});

Deno.test("import: an input that reports no size is read only up to the limit", async () => {
  // Breaks when a disk that is named by mistake fills the memory.
  const directory = await Deno.makeTempDir({ prefix: "bascule-import-" });
  try {
    await sh(directory, "mkfifo pipe");
    const writer = ran(["sh", "-c", "exec head -c 20000000 /dev/zero >pipe"], { cwd: directory });
    try {
      assert.throws(() => readFiles([`${directory}/pipe`]), /too large for a configuration file/);
    } finally {
      await writer;
    }
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
