/** The demo is the first thing that a new user runs. It must work, and must not lose a write. */
import assert from "node:assert/strict";

const MAIN = new URL("../../main.ts", import.meta.url).pathname;

const AGENT_LINE = /\[(node1|node2|witness)\] |--- log of/;

async function demo(...args: string[]): Promise<{ code: number; output: string }> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", MAIN, "demo", ...args],
    stdin: "null",
    env: { NO_COLOR: "1" },
  }).output();
  const text = new TextDecoder();
  return { code, output: text.decode(stdout) + text.decode(stderr) };
}

function checkSummary({ code, output }: { code: number; output: string }): void {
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

Deno.test("the demo loses nothing, in network namespaces if they are available", async (t) => {
  const result = await demo();
  checkSummary(result);
  assert.doesNotMatch(result.output, AGENT_LINE, "the agents' logs require --verbose");
  if (result.output.includes("The demo uses loopback")) {
    const name = "not run here (needs network namespaces): the virtual IP address moves";
    await t.step({ name, ignore: true, fn: () => {} });
  } else {
    assert.match(result.output, /running on node2, with the virtual IP address 10\.77\.0\.10/);
  }
});

Deno.test("the demo loses nothing on loopback, and --verbose shows the agents' logs", async () => {
  const result = await demo("--loopback", "--verbose");
  checkSummary(result);
  assert.match(result.output, /Skipped: the virtual IP address/);
  assert.match(result.output, AGENT_LINE);
});
