import assert from "node:assert/strict";
import { parseSync } from "@optique/core/parser";
import { runtimeDirectory } from "../../src/api/runtime_directory.ts";
import { globalOptionsOf } from "../../src/cli/base/global_options.ts";
import { globalOptions } from "../../src/cli/base/options.ts";
import { findRuntimeDirectory } from "../../src/cli/inspect/local_status.ts";
import { evidentRuntime } from "../../src/config/file.ts";
import { type Bundle, bundle } from "../../tools/compile/bundle.ts";
import { ROOT } from "../../tools/source_tree.ts";

const CLUSTER = `
[cluster]
name = "light"
key_file = "/nonexistent/key"
keepalive = "200ms"
deadtime = "1s"
quorum = "majority"
[nodes]
a = { links = ["udp://127.0.0.1:7000"] }
b = { links = ["udp://127.0.0.2:7000"] }
c = { links = ["udp://127.0.0.3:7000"], witness = true }
`;

let program: Promise<Bundle> | undefined;

/** The code that the executable loads with these files of `src/cli`. */
async function codeOf(...files: string[]): Promise<string> {
  const { chunks } = await (program ??= bundle(ROOT, `${ROOT}/main.ts`));
  const loaded = new Set(
    files.map((file) =>
      [...chunks].find(([, script]) => script.includes(`// src/cli/${file}.ts\n`))![0]
    ),
  );
  let code = "";
  for (const name of loaded) {
    const script = chunks.get(name) ?? `// built-in ${name}\n`;
    code += script;
    // Static imports are not indented, unlike the dynamic ones in functions.
    for (const [, next] of script.matchAll(/^(?! ).*\$load\("([^"]+)"\)/gm)) loaded.add(next!);
  }
  return code;
}

Deno.test("the overview and the completion load neither a command nor the parser of the configuration", async () => {
  const code = await codeOf("cli", "usage", "completion");
  assert.equal(
    /\/\/ src\/(config\/parse|explanations\/|admin\/|agent\/).*/.exec(code)?.[0],
    undefined,
  );
});

Deno.test("health and status load no heavy modules", async () => {
  const code = await codeOf("cli", "inspect/health", "inspect/status");
  assert.ok(code.includes("// src/api/client.ts"));
  const heavy =
    /\/\/ src\/(config\/parse|explanations\/rules|api\/api|os\/(?!write_all)|(agent|dataplane|disk)\/).*|toml-eslint/;
  assert.equal(heavy.exec(code)?.[0], undefined);
  assert.equal(/\/\/ built-in .*/.exec(code)?.[0], undefined);
  assert.equal(/^var \w+ = new Intl\..*/m.exec(code)?.[0], undefined);
  assert.ok(code.length < 750_000, `${code.length} bytes of code are loaded`);
});

Deno.test("the runtime directory of an ordinary file is found without the parser", () => {
  assert.equal(evidentRuntime(`${CLUSTER}# runtime = "/old"`), "/run/bascule");
  const paths = '[paths] # local\r\nstate = "/s"\r\n\r\n  runtime = "/run/b.1" # sockets';
  assert.equal(evidentRuntime(CLUSTER + paths), "/run/b.1");
});

Deno.test("the quick search for the runtime directory leaves ambiguous files to the full parser", () => {
  for (
    const text of [
      'paths.runtime = "/a"',
      '[paths]\n"runtime" = "/a"',
      '[paths]\n"runt\\u0069me" = "/a"',
      '[paths]\nruntime = "/a/./b/"',
      '[paths]\n[other]\nruntime = "/a"',
      'script = """\n[paths]\nruntime = "/a"\n"""',
      '[paths]\nruntime = "/a"\nruntime = "/b"',
    ]
  ) assert.equal(evidentRuntime(text), undefined, text);
});

Deno.test("health and status find the same directory and errors as other commands", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-test-" });
  try {
    using _agent = Deno.listen({ transport: "unix", path: `${directory}/agent.sock` });
    const options = { config: `${directory}/bascule.toml`, node: undefined, paths: {} };
    await assert.rejects(findRuntimeDirectory(options), /no such file/);
    for (const rest of [CLUSTER, "[broken"]) {
      for (const path of [directory, `${directory}/`, `${directory}/absent`]) {
        Deno.writeTextFileSync(options.config, `[paths]\nruntime = "${path}"\n${rest}`);
        const expected = await Promise.try(() => runtimeDirectory(options)).catch(String);
        assert.equal(expected.startsWith("/"), rest === CLUSTER || !path.endsWith("absent"));
        assert.equal(await findRuntimeDirectory(options).catch(String), expected);
      }
    }
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("the global options accept the same words with and without completion", () => {
  for (const option of ["-c", "--node", "--state-dir", "--runtime-dir"]) {
    for (const word of ["", " \t", "a b", "../x"]) {
      const [light, full] = [globalOptionsOf(), globalOptions]
        .map((parser) => parseSync(parser, [option, word]))
        .map((result) => result.success && result.value);
      assert.deepEqual(light, full);
    }
  }
});
