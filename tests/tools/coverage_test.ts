import assert from "node:assert/strict";
import { instrument } from "../../tools/coverage/instrument.ts";
import { summary, unreached } from "../../tools/coverage/report.ts";

const PROGRAM = `// Offsets must survive characters such as µ and 🙂.
const pair = (a: number) => (b: number) => ({ a, b });
function sign(n: number) {
  if (n < 0) return "negative";
  else if (n > 0) for (const each of [n]) return pair(each)(2);
  throw new Error("zero");
}
console.log(JSON.stringify(sign(1)));
Deno.kill(Deno.pid, "SIGKILL");
`;

Deno.test("coverage records the statements of a process that is killed", () => {
  using cleanup = new DisposableStack();
  const root = Deno.makeTempDirSync();
  cleanup.defer(() => Deno.removeSync(root, { recursive: true }));
  Deno.mkdirSync(`${root}/src/agent`, { recursive: true });
  Deno.writeTextFileSync(`${root}/src/agent/sign.ts`, PROGRAM);
  const probes = instrument(root, `${root}/hits`);
  const args = ["run", "-A", "src/agent/sign.ts"];
  const { stdout, signal } = new Deno.Command(Deno.execPath(), { args, cwd: root }).outputSync();
  assert.deepEqual([new TextDecoder().decode(stdout), signal], ['{"a":1,"b":2}\n', "SIGKILL"]);
  const hits = Deno.readFileSync(`${root}/hits`);
  const results = probes.map((probe, index) => ({ ...probe, reached: hits[index] === 1 }));
  assert.equal(unreached(results), "src/agent/sign.ts: 4 6\n");
  assert.match(summary(results), /^agent +75\.0 % +6 of 8$/m);
});
