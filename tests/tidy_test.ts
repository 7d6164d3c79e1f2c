import assert from "node:assert/strict";
import { dirname } from "node:path";
import { importGraph, levelsOf } from "../tools/graph.ts";
import { checkPatches } from "../tools/mutate/mutation.ts";
import { layerOf, LAYERS, PURE_FOLDERS, PURE_PATHS, SUBLAYERS } from "../tools/layers.ts";
import { LONG_FILES, MAX_FILE_LINES } from "./long_files.ts";
import { MUTATIONS } from "../tools/mutate/mutations.ts";
import {
  codeOf,
  filesUnder,
  type Import,
  importsOf,
  linesOfCode,
  ROOT,
  textOf,
} from "../tools/source_tree.ts";

const FILES = filesUnder();
const isText = (path: string) => /\.(ts|js|c|h|sh|md|json|toml|html|css|txt)$|\/run$/.test(path);
const SOURCES = FILES.filter((path) => /^(src\/.*|main)\.ts$/.test(path));
const IMPORTS = SOURCES.flatMap(importsOf);

const isPure = (path: string) => PURE_PATHS.test(path);

function assertNone(problems: readonly string[], rule: string): void {
  assert.ok(problems.length === 0, `${rule}:\n  ${problems.join("\n  ")}`);
}

/**
 * Matches the names through which code has side effects. The lint rule checks more of them, and
 * also resolves scopes.
 */
const IMPURE_CODE =
  /(?<![.\w$])(?:Deno|async|await|Promise|Date|performance|console|globalThis|set(?:Timeout|Interval|Immediate)|queueMicrotask|fetch|FinalizationRegistry|WeakRef)\b(?!\s*\??:)|\bMath\s*\.\s*random|\bimport\s*(?:\(|\.\s*meta)|(?<![.\w$])crypto\s*\./;

const PURE_BUILTINS = ["node:zlib", "node:crypto", "node:buffer"];
const PURE_LIBRARIES = [
  "@noble/ciphers/chacha.js",
  "@noble/hashes/hmac.js",
  "@noble/hashes/sha2.js",
];

Deno.test("pure folders use no clocks, randomness, promises or I/O", () => {
  const within = (path: string) => isPure(path) || path.startsWith("src/import/");
  const problems = SOURCES.filter(within).flatMap((path) =>
    codeOf(textOf(path)).split("\n").flatMap((line, index) => {
      const found = IMPURE_CODE.exec(line);
      return found === null ? [] : [`${path}:${index + 1}: ${found[0]}`];
    })
  );
  assertNone(problems, "a pure file must depend on its inputs alone");
});

Deno.test("pure folders import pure files and pure built-ins only", () => {
  const problems = IMPORTS.filter(({ from, to }) =>
    isPure(from) && !isPure(to) && ![...PURE_BUILTINS, ...PURE_LIBRARIES].includes(to)
  ).map(({ from, to }) => `${from} imports ${to}`);
  assertNone(problems, "a pure file must import nothing impure");
});

Deno.test("the textual purity check ignores comments, strings and property names", () => {
  const seen = (source: string) => IMPURE_CODE.test(codeOf(source));
  for (
    const source of [
      "const a = Deno.args;",
      "x(async () => 1);",
      "let d: Date;",
      "`text ${Date.now()} text`",
      "`${ { a: `${await b}` } }`",
      '/[/"]/; Math.random()',
      "import.meta.url",
    ]
  ) assert.ok(seen(source), source);
  for (
    const source of [
      "// Deno and await",
      "/* async\n Promise */",
      "\"Deno.args\" + 'await'",
      "`await ${a} Promise \\` Date ${b}`",
      'const r = /await "/; f(r);',
      "interface A { Date: number; performance?: string }",
      "a.fetch(1); a.crypto.b;",
    ]
  ) assert.ok(!seen(source), source);
});

Deno.test("deno lint, as configured, refuses a planted impurity and a long function", async () => {
  const folder = await Deno.makeTempDir({ prefix: "bascule-test-" });
  try {
    await Deno.mkdir(`${folder}/src/cluster`, { recursive: true });
    const planted = `${folder}/src/cluster/planted.ts`;
    const lint = async (source: string) => {
      await Deno.writeTextFile(planted, source);
      const { code, stderr, stdout } = await new Deno.Command(Deno.execPath(), {
        args: ["lint", "--config", `${ROOT}/deno.json`, planted],
        stdin: "null",
        env: { NO_COLOR: "1" },
      }).output();
      return { code, said: new TextDecoder().decode(stderr) + new TextDecoder().decode(stdout) };
    };
    const impure = await lint("/** Now. */\nexport const now = (): number => Date.now();\n");
    assert.equal(impure.code, 1, impure.said);
    assert.match(impure.said, /bascule\/pure/);
    const long = await lint(`/** Long. */\nexport function long(): void {${"\n".repeat(80)}}\n`);
    assert.equal(long.code, 1, long.said);
    assert.match(long.said, /bascule\/length/);
    const pure = await lint(
      "/** Next. */\nexport const next = (now: number): number => now + 1;\n",
    );
    assert.equal(pure.code, 0, pure.said);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("imports between top-level folders follow the defined layers", () => {
  const problems = IMPORTS.flatMap(({ from, to }) => {
    if (!/^(src|tests|tools)\/|^main\.ts$/.test(to)) return [];
    const [here, there] = [layerOf(from), layerOf(to)];
    if (here === there && here !== "") return [];
    const allowed = here === "main" ? ["cli", "agent"] : LAYERS.get(here);
    if (allowed === undefined) return [`${from}: src/${here} is not in tools/layers.ts`];
    return there === "base" || allowed.includes(there) ? [] : [`${from} imports ${to}`];
  });
  assertNone(problems, "an import violates the layers; move the code or pass the value in");
});

Deno.test("only the command line imports the option parser", () => {
  const found = IMPORTS.filter(({ from, to }) =>
    to.startsWith("@optique/") && layerOf(from) !== "cli"
  );
  assertNone(found.map(({ from }) => from), "define the options in src/cli, and pass their values");
});

Deno.test("every import that the layers permit is used", () => {
  const used = new Set(IMPORTS.map(({ from, to }) => `${layerOf(from)} → ${layerOf(to)}`));
  const permitted = [...LAYERS].flatMap(([from, all]) => all.map((to) => `${from} → ${to}`));
  assertNone(permitted.filter((each) => !used.has(each)), "remove these from tools/layers.ts");
});

Deno.test("the architecture page lists the layers as they are defined", () => {
  const rows = [...LAYERS].map(([folder, imports]) =>
    `| \`${folder}\` | ${PURE_FOLDERS.includes(folder) ? "yes" : "no"} | ${imports.join(", ")} |`
  );
  const page = textOf("docs/internals/architecture.md");
  assertNone(rows.filter((row) => !page.includes(row)), "these rows are missing");
});

/** The first cycle of imports among `imports`, as paths, or undefined. */
function findCycle(imports: readonly Import[]): string[] | undefined {
  const next = Map.groupBy(imports, (edge) => edge.from);
  const done = new Set<string>();
  const trail: string[] = [];
  const visit = (path: string): string[] | undefined => {
    if (done.has(path)) return undefined;
    const seen = trail.indexOf(path);
    if (seen >= 0) return [...trail.slice(seen), path];
    trail.push(path);
    for (const edge of next.get(path) ?? []) {
      const cycle = visit(edge.to);
      if (cycle !== undefined) return cycle;
    }
    trail.pop();
    done.add(path);
    return undefined;
  };
  for (const path of next.keys()) {
    const cycle = visit(path);
    if (cycle !== undefined) return cycle;
  }
  return undefined;
}

Deno.test("files have no cycle of runtime imports", () => {
  assert.deepEqual(findCycle(IMPORTS.filter((edge) => !edge.typeOnly)), undefined);
  const edge = (from: string, to: string): Import => ({ from, to, typeOnly: false });
  assert.deepEqual(findCycle([edge("a", "b"), edge("b", "c"), edge("c", "b")]), ["b", "c", "b"]);
});

Deno.test("files have no import cycle, even through types", () => {
  assert.deepEqual(findCycle(IMPORTS), undefined);
});

Deno.test("folders have no import cycle", () => {
  const folders = new Set(SOURCES.map((path) => dirname(path)).filter((path) => path !== "."));
  const cyclic = ["src", "tools", "tools/bench", ...folders]
    .filter((each) => levelsOf(importGraph(each)).cyclic.length > 0);
  assertNone(cyclic, 'an import cycle; "deno task graph FOLDER" shows it');
});

Deno.test("no subfolder imports from a higher sublayer of its folder", () => {
  const problems = Object.entries(SUBLAYERS).flatMap(([part, levels]) => {
    const levelOf = (path: string) => {
      const at = levels.indexOf(path.slice(part.length + 1).split("/")[0]!);
      return at < 0 ? [...levels, "*"].indexOf("*") : at;
    };
    return IMPORTS.filter(({ from, to }) =>
      from.startsWith(`${part}/`) && to.startsWith(`${part}/`) && levelOf(to) > levelOf(from)
    ).map(({ from, to }) => `${from} imports ${to}`);
  });
  assertNone(problems, "an import from a higher sublayer; move the code or pass the value in");
});

Deno.test("every file that is mentioned in a comment exists", () => {
  const names = new Set(FILES.map((path) => path.replace(/^.*\//, "")));
  const exists = (name: string) =>
    name.includes("/") ? FILES.some((path) => `/${path}`.endsWith(`/${name}`)) : names.has(name);
  const problems = FILES.filter((path) => path.endsWith(".ts") && !path.includes("/fixtures/"))
    .flatMap((path) =>
      textOf(path).split("\n").flatMap((line, index) =>
        !/^\s*(\*|\/\/|\/\*)/.test(line)
          ? []
          : [...line.matchAll(/[\w/]+\.ts\b/g)].filter(([name]) => !exists(name))
            .map(([name]) => `${path}:${index + 1}: ${name}`)
      )
    );
  assertNone(problems, "name the file as it is called now");
});

Deno.test("foreign functions are called in src/os only", () => {
  const callers = FILES.filter((path) =>
    path.endsWith(".ts") && !path.startsWith("src/os/") && !path.includes("/fixtures/") &&
    /\bdlopen\b/.test(codeOf(textOf(path)))
  );
  assertNone(callers, "Deno.dlopen belongs in src/os");
});

Deno.test("the agent starts no process or Worker that inherits its real-time priority", () => {
  // Only commands use nbd_module.ts to run modprobe directly.
  const exempt = /^src\/(admin|cli|demo)\/|\/(scheduling|nbd_module)\.ts$/;
  const found = FILES.filter((path) =>
    /^src\/.*\.ts$/.test(path) && !exempt.test(path) &&
    /new (Deno\.Command|Worker)\b|Deno\.spawn/.test(codeOf(textOf(path)))
  );
  assertNone(found, "use spawnOrdinary or startWorker from src/os/process/scheduling.ts");
});

Deno.test("no exported variable can be reassigned", () => {
  const sources = FILES.filter((path) => path.startsWith("src/") && path.endsWith(".ts"));
  const found = sources.filter((path) => /^export let /m.test(textOf(path)));
  assertNone(found, "the executable copies imported values (tools/compile/chunks.ts)");
});

Deno.test("files respect the length limits and have no vague names", () => {
  const lengths = new Map(
    FILES.filter((path) => /\.(ts|js|c|h|sh|html|css|toml)$|\/run$/.test(path))
      .map((path) => [path, linesOfCode(textOf(path))]),
  );
  const long = [...lengths].filter(([path, lines]) => lines > (LONG_FILES[path] ?? MAX_FILE_LINES));
  assertNone(
    long.map(([path, lines]) => `${path} has ${lines} lines`),
    `at most ${MAX_FILE_LINES} lines, or what tests/long_files.ts grants`,
  );
  const granted = Object.entries(LONG_FILES).filter(([path, most]) =>
    (lengths.get(path) ?? 0) <= Math.max(MAX_FILE_LINES, most - 30)
  );
  assertNone(granted.map(([path]) => path), "shorter than tests/long_files.ts grants: lower it");
  const vague = FILES.filter((path) => /(^|[/_.-])(utils?|helpers?|misc)([/_.-]|$)/.test(path));
  assertNone(vague, "name a file by the one thing it is about");
});

Deno.test("there is no nested package.json or npm lock file that could affect Deno's imports", () => {
  assertNone(FILES.filter((path) => /(\/package|package-lock)\.json$/.test(path)), "remove");
});

Deno.test("each source folder has tests in the folder of the same name", () => {
  const parts = new Set(
    SOURCES.filter((path) => !path.endsWith("/types.ts") && path !== "main.ts").map(layerOf),
  );
  const untested = [...parts].filter((part) =>
    !FILES.some((path) => path.startsWith(`tests/${part}/`) && path.endsWith("_test.ts"))
  );
  assertNone(untested.map((part) => `src/${part} has no tests/${part}/…_test.ts`), "missing tests");
  const unheard = FILES.filter((path) =>
    /^tests\/.*test.*\.ts$/.test(path) && /Deno\s*\.\s*test\s*\(/.test(codeOf(textOf(path))) &&
    !path.endsWith("_test.ts")
  );
  assertNone(unheard, "deno runs tests only in files that end with _test.ts");
});

/** The folders of `tests` whose subject is not one source folder. */
const ACROSS_SOURCES =
  /^(docs|e2e|guides|lab|platform|portable|released|scenarios|services|soak|tools)$/;

// Breaks when the tests of a source folder are put where a reader of that folder would not look.
Deno.test("each test folder mirrors a source folder, or tests the whole program", () => {
  const parts = new Set(SOURCES.map(layerOf));
  const folders = new Set(FILES.flatMap((path) => /^tests\/([^/]+)\//.exec(path)?.[1] ?? []));
  const stray = [...folders].filter((name) => !parts.has(name) && !ACROSS_SOURCES.test(name));
  assertNone(stray, "move these folders below the tests of their source folder");
});

Deno.test("the manual gives the reason for each npm dependency", () => {
  const config: { imports: Record<string, string> } = JSON.parse(textOf("deno.json"));
  const section =
    /\n## Dependencies\n([\s\S]*?)(?=\n## |$)/.exec(textOf("docs/internals/building.md"))?.[1] ??
      "";
  const rows = [...section.matchAll(/^\| `([^`]+)` *\|[^|]*\S[^|]*\|[^|]*\S[^|]*\|$/gm)];
  const explained = rows.map(([, name]) => name).sort();
  const imported = Object.entries(config.imports).filter(([, to]) => to.startsWith("npm:"))
    .map(([name]) => name).sort();
  assert.deepEqual(explained, imported);
  const used = new Set(
    FILES.filter((path) => path.endsWith(".ts")).flatMap(importsOf).map(({ to }) => to),
  );
  const idle = imported.filter((name) =>
    ![...used].some((specifier) => specifier === name || specifier.startsWith(`${name}/`))
  );
  assertNone(idle, "mapped in deno.json, imported nowhere");
});

Deno.test("all links between the documents have a target", () => {
  const anchors = (path: string) =>
    [...textOf(path).matchAll(/^#+ (.*)$/gm)].map(([, title]) =>
      title!.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, "").replaceAll(" ", "-")
    );
  const lost = FILES.filter((path) => path.endsWith(".md")).flatMap((path) =>
    [...textOf(path).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)].filter(
      ([, to, anchor]) => {
        const target = to === "" ? path : new URL(to!, `file:///${path}`).pathname.slice(1);
        return !FILES.includes(target) ||
          (anchor !== undefined && !anchors(target).includes(anchor));
      },
    ).map(([link]) => `${path}: ${link}`)
  );
  assertNone(lost, "links to nowhere");
});

Deno.test("no file contains a to-do marker or a reference that readers cannot follow", () => {
  const later = new RegExp(
    `\\b(${["TO" + "DO", "FIX" + "ME", "X" + "XX", "HA" + "CK"].join("|")})\\b`,
  );
  const elsewhere = new RegExp(`(?<![\\w.])/${"wo" + "rk"}/`);
  const pointing = new RegExp(`\\bsee the (file's|module) ${"comm" + "ent"}\\b`, "i");
  const documents = new Set(FILES.map((path) => path.replace(/^.*\//, "")));
  const problems = FILES.filter(isText).flatMap((path) =>
    textOf(path).split("\n").flatMap((line, index) => {
      const where = `${path}:${index + 1}`;
      const missing = [...line.matchAll(/\b[A-Z][A-Z_-]+\.md\b/g)].map(([name]) => name)
        .filter((name) => !documents.has(name));
      return [
        ...(later.test(line) ? [`${where}: finish it`] : []),
        ...(elsewhere.test(line) ? [`${where}: a path of one machine`] : []),
        ...(pointing.test(line) ? [`${where}: say what it is`] : []),
        ...missing.map((name) => `${where}: ${name} is not in the repository`),
      ];
    })
  );
  assertNone(problems, "fix these lines");
});

Deno.test("every mutation still applies to the code, and has a unique name and number", () => {
  for (const mutation of MUTATIONS) checkPatches(mutation);
  const names = MUTATIONS.flatMap(({ name, number }) => [name, String(number)]);
  assert.equal(new Set(names).size, names.length, "names and numbers are unique");
});

Deno.test("each task of deno.json runs something that exists", () => {
  const { tasks }: { tasks: Record<string, string> } = JSON.parse(textOf("deno.json"));
  const problems = Object.entries(tasks).flatMap(([name, command]) =>
    [...command.matchAll(/[\w/]+\.(?:ts|sh)/g)].filter(([path]) => !FILES.includes(path))
      .map(([path]) => `task ${name} runs ${path}`)
  );
  assertNone(problems, "missing scripts");
});

Deno.test("no test uses .only, and tests are skipped only for missing prerequisites", () => {
  const problems = FILES.filter((path) => {
    if (!path.startsWith("tests/") || path === "tests/tidy_test.ts") return false;
    return /\.test\s*\.\s*only\b|\bonly\s*:\s*true/.test(codeOf(textOf(path))) ||
      /\.test\s*\.\s*ignore\((?!\s*[`"]not run here \()/.test(textOf(path));
  });
  assertNone(problems, "remove .only; .ignore is for tests named `not run here (…)`");
});
