import assert from "node:assert/strict";

const MODULE = JSON.stringify(import.meta.resolve("../../src/os/process/hang_alarm.ts"));

Deno.test("a blocked main thread is reported while it is still blocked", async () => {
  // Breaks when an agent hangs during its startup, and its log just ends.
  const program = `using alarm = (await import(${MODULE})).reportHangs(2, "100%s blocked");
    Deno.stdin.readSync(new Uint8Array(1));`;
  const child = new Deno.Command("timeout", {
    args: ["60", Deno.execPath(), "eval", "--quiet", program],
    stdin: "piped",
    stderr: "piped",
  }).spawn();
  let text = "";
  for await (const piece of child.stderr.pipeThrough(new TextDecoderStream())) {
    if ((text += piece).endsWith("blocked\n")) await child.stdin.close();
  }
  assert.match(text, /: 100%s blocked\n$/);
  assert.ok((await child.status).success);
});
