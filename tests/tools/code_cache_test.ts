/** Tests that the executable uses its bytecode, and runs without it if the bytecode is unusable. */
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
  const part = `function origin() { return new Error("${word}").stack; }\nexport { origin };`;
  return new Map([["./main.js", scriptOf("main.js", MAIN)], [
    "./part.js",
    scriptOf("part.js", part),
  ]]);
}

testWith("cc")(
  "the executable and its Workers run the bytecode, unless it is rejected or damaged",
  async () => {
    using cleanup = new DisposableStack();
    const path = cleanup.adopt(Deno.makeTempFileSync(), (it) => Deno.removeSync(it));
    const codeCache = await codeCacheOf(program("cached"));
    const parts = joinParts({
      launcher: await compileLauncher(),
      deno: Deno.readFileSync(Deno.execPath()),
      program: { entry: "./main.js", chunks: program("source") },
      codeCache,
    });
    /** The words of both threads, provided that their stack traces name the chunk. */
    const words = async (env: Record<string, string> = {}) => {
      const { stdout } = await new Deno.Command(path, { env, clearEnv: true }).output();
      return new TextDecoder().decode(stdout).match(/\w+(?=\n +at origin \(bascule\/part\.js)/g);
    };
    await writeExecutable(path, parts);
    assert.deepEqual(await words(), ["cached", "cached"]);
    assert.deepEqual(await words({ DENO_V8_FLAGS: "--no-lazy" }), ["source", "source"]);
    codeCache.get("./part.js")!.fill(0, 64);
    await writeExecutable(path, parts);
    assert.deepEqual(await words(), ["source", "source"]);
  },
);
