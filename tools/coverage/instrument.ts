/**
 * Inserts a probe before each statement of a source tree.
 *
 * `deno test --coverage` cannot measure the agent. V8 writes its counters when a process exits, but
 * the tests run a bundled executable and end it with SIGKILL. A probe therefore sets its byte in a
 * shared file as soon as it is first reached, in whichever process or Worker that happens.
 */
import { relative } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Site } from "./plugin.ts";

/** The location of a probe. Its index in the list of probes is its offset in the file of hits. */
export interface Probe {
  readonly path: string;
  readonly line: number;
}

/** A process that cannot access the file, as in a lab guest, runs without recording anything. */
const recorder = (hits: string) =>
  `const path = ${JSON.stringify(hits)};
let seen = new Uint8Array(0);
try { seen = Deno.readFileSync(path); } catch {}
function record(index) {
  seen[index] = 1;
  try {
    using file = Deno.openSync(path, { write: true });
    file.seekSync(index, Deno.SeekMode.Start);
    file.writeSync(Uint8Array.of(1));
  } catch {}
}
export function $hit(index) { if (seen[index] === 0) record(index); }
`;

/** Rewrites the TypeScript files in `root`/src in place, and creates the file `hits`. */
export function instrument(root: string, hits: string): Probe[] {
  const probes: Probe[] = [];
  const module = pathToFileURL(`${root}/recorder.js`);
  for (const [file, sites] of sitesByFile(root)) {
    const text = Deno.readTextFileSync(file);
    const header = `import { $hit } from "${module}";`;
    Deno.writeTextFileSync(file, header + withProbes(text, sites, probes.length));
    const path = relative(root, file);
    for (const { range } of sites) {
      probes.push({ path, line: text.slice(0, range[0]).split("\n").length });
    }
  }
  Deno.writeTextFileSync(module, recorder(hits));
  Deno.writeFileSync(hits, new Uint8Array(probes.length));
  // Make the file writable for everyone, because some tests run the program as another user.
  Deno.chmodSync(hits, 0o666);
  return probes;
}

function sitesByFile(root: string): [string, Site[]][] {
  const lint = { plugins: [import.meta.resolve("./plugin.ts")], rules: { tags: [] } };
  Deno.writeTextFileSync(`${root}/sites.json`, JSON.stringify({ lint }));
  const { stdout } = new Deno.Command(Deno.execPath(), {
    args: ["lint", "--quiet", "--json", "--config", "sites.json", "src"],
    cwd: root,
    stderr: "inherit",
  }).outputSync();
  const { diagnostics, errors }: {
    diagnostics: { code: string; filename: string; message: string }[];
    errors: unknown[];
  } = JSON.parse(new TextDecoder().decode(stdout));
  if (errors.length > 0) throw new Error(`cannot parse the sources: ${JSON.stringify(errors)}`);
  return diagnostics
    .filter(({ code, filename }) => code === "coverage/sites" && filename.endsWith(".ts"))
    .map(({ filename, message }) => [fileURLToPath(filename), JSON.parse(message)]);
}

/** No line break is inserted, so the line numbers in stack traces remain correct. */
function withProbes(text: string, sites: readonly Site[], firstIndex: number): string {
  const characters = [...text.split(""), ""];
  for (const [index, { form, range: [start, end] }] of sites.entries()) {
    const hit = `$hit(${firstIndex + index})`;
    const [before, after] = {
      listed: [`${hit};`, ""],
      single: [`{${hit};`, "}"],
      expression: [`(${hit},`, ")"],
    }[form];
    characters[start] = before! + characters[start];
    // Outer sites come first in the list, and must be closed last.
    characters[end] = after! + characters[end];
  }
  return characters.join("");
}
