/**
 * V8 compiles a call into the C library as a direct call, and discards the compiled code if an
 * argument does not have the expected type. It does not learn from this, so it recompiles and
 * discards the code repeatedly.
 *
 * @module
 */
import assert from "node:assert/strict";
import { HAS_IO_URING } from "./harness.ts";

const LOAD = new URL("./compiled_calls_load.ts", import.meta.url);

for (const engine of HAS_IO_URING ? ["io_uring", "epoll"] : ["epoll"]) {
  Deno.test(`${engine}: 64-bit arguments to the C library do not cause deoptimization`, async () => {
    const file = await Deno.makeTempFile({ prefix: "bascule-compiled-" });
    try {
      const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
        args: ["run", "-A", "--no-check", "--v8-flags=--trace-deopt", LOAD.pathname, engine, file],
      }).output();
      const said = new TextDecoder().decode(stdout);
      assert.equal(code, 0, new TextDecoder().decode(stderr));
      assert.match(said, /bailout/, "V8 did not trace any deoptimization");
      assert.doesNotMatch(said, /not a BigInt/);
    } finally {
      await Deno.remove(file);
    }
  });
}
