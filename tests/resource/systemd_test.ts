import assert from "node:assert/strict";

const BESIDE = new URL("./with_systemd.sh", import.meta.url).pathname;
const SCENARIOS = new URL("./systemd_scenarios.ts", import.meta.url).pathname;

/** Runs a command beside a systemd of its own; nothing that it starts outlives it. */
async function withSystemd(command: readonly string[]): Promise<{ code: number; said: string }> {
  const { code, stdout, stderr } = await new Deno.Command("sh", {
    args: [BESIDE, ...command],
    stdin: "null",
  }).output();
  return { code, said: new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr) };
}

/** Why there is no systemd to be had; empty where there is. */
const missing = await (async () => {
  if (Deno.uid() !== 0) return "needs root";
  return (await withSystemd(["true"])).code === 0 ? "" : "needs namespaces in which systemd starts";
})();

/** One of systemd_scenarios.ts. */
function scenario(name: string): void {
  if (missing !== "") return Deno.test.ignore(`not run here (${missing}): ${name}`, () => {});
  Deno.test(name, async () => {
    const command = [Deno.execPath(), "run", "-A", "--quiet", SCENARIOS, name];
    const { code, said } = await withSystemd(["timeout", "60", ...command]);
    assert.equal(code, 0, said);
  });
}

scenario("started, watched and stopped; dots and instances in names");
scenario("a failure says its exit code and the unit's last words");
scenario("on its way up is not failed, but not for ever");
scenario("what systemd restarts again and again has failed, though it is up now and then");
scenario("a oneshot runs when it remains, and else says what it needs");
scenario("a start that takes too long is taken back");
scenario("a stop that hangs is followed by KILL, whatever the unit would do then");
scenario("what is missing, masked or enabled is told");
scenario("what runs before its group does is stopped");
scenario("what the boot is about to start is not started");
scenario("a unit that stands for others has stopped when they have");
scenario("an alias that goes with its unit's enablement is named");
scenario("a unit made of an init script boots by that script's links");
scenario("a socket that would start it anywhere is named");
scenario("a unit ends with the lease of an agent that systemd has cleared away");
scenario("a machine without systemd says so");
