/** Tests that the executable uses its bytecode, and runs without it if V8 rejects it. */
import assert from "node:assert/strict";
import { scriptOf } from "../../tools/compile/chunks.ts";
import { codeCacheOf } from "../../tools/compile/code_cache.ts";
import {
  compileLauncher,
  joinParts,
  writeExecutable,
} from "../../tools/compile/executable_file.ts";
import { testWith } from "../needs.ts";

const MAIN = `await import("node:path");
const { origin } = await import("./part.js");
if (typeof WorkerGlobalScope !== "undefined") postMessage(origin());
else {
  const worker = new Worker(Deno.mainModule, { type: "module" });
  worker.onmessage = ({ data }) => (console.log(origin(), data), worker.terminate());
}`;

/** V8 compares only the length of a script with its bytecode, so `word` shows which of them runs. */
function program(word: string): Map<string, string> {
  const part = `function origin() { return "${word}"; }\nexport { origin };`;
  return new Map([["./main.js", scriptOf("main.js", MAIN)], [
    "./part.js",
    scriptOf("part.js", part),
  ]]);
}

testWith("cc")(
  "the executable and its Workers run the bytecode of inner functions, if V8 accepts it",
  async () => {
    using cleanup = new DisposableStack();
    const path = cleanup.adopt(Deno.makeTempFileSync(), (it) => Deno.removeSync(it));
    await writeExecutable(
      path,
      joinParts({
        launcher: await compileLauncher(),
        deno: Deno.readFileSync(Deno.execPath()),
        program: { entry: "./main.js", chunks: program("source") },
        codeCache: await codeCacheOf(program("cached")),
      }),
    );
    const output = async (env: Record<string, string>) =>
      new TextDecoder().decode(
        (await new Deno.Command(path, { env, clearEnv: true }).output()).stdout,
      );
    assert.equal(await output({}), "cached cached\n");
    assert.equal(await output({ DENO_V8_FLAGS: "--no-flush-bytecode" }), "source source\n");
  },
);
