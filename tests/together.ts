/**
 * Registers the tests of several files in one JavaScript isolate, so that they share the code that V8
 * has optimized. The test runner calls it as `deno test tests/together.ts -- FILE...`.
 *
 * @module
 */
for (const file of Deno.args) await import(new URL(`../${file}`, import.meta.url).href);
