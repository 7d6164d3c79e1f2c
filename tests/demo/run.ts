/** Runs the demo, and checks what every form of it must print. */
import assert from "node:assert/strict";

const MAIN = new URL("../../main.ts", import.meta.url).pathname;

/** Matches a line from the log of an agent. */
export const AGENT_LINE = /\[(node1|node2|witness)\] |--- log of/;

/** Runs the demo from the sources to its end. */
export async function demo(...args: string[]): Promise<{ code: number; output: string }> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", MAIN, "demo", ...args],
    stdin: "null",
    env: { NO_COLOR: "1" },
  }).output();
  const text = new TextDecoder();
  return { code, output: text.decode(stdout) + text.decode(stderr) };
}

/** Asserts that the demo failed over and lost no record. */
export function checkSummary({ code, output }: { code: number; output: string }): void {
  assert.equal(code, 0, output);
  assert.match(output, /client downtime, failover +\d+ ms/);
  assert.match(output, /client downtime, switchover +\d+ ms/);
  assert.match(output, /records verified +[1-9]\d+/);
  assert.match(output, /^ +records lost +0$/m);
  assert.match(output, /node2 declares node1 down[^]*node2 takes over[^]*running on node2/);
  assert.match(
    output,
    /node2 has the file|Skipped: mounting a file system on the volume, because \w/,
  );
}
