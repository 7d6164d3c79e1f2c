/**
 * Tests the actions that follow a planned shutdown. systemd runs as PID 1 of a namespace, so a
 * power-off ends only that namespace.
 */
import assert from "node:assert/strict";
import { basculeExecutable } from "../../executable.ts";
import { testUnless } from "../../needs.ts";
import { besideSystemd, outputOf, systemdMissing } from "../../resource/with_systemd.ts";

const SCENARIOS = new URL("systemd_scenarios.ts", import.meta.url).pathname;

/** `ending` is the verb with which systemd has to end the namespace, if any. */
function scenario(name: string, ending: string | null): void {
  testUnless(systemdMissing || undefined, name, async () => {
    const directory = await Deno.makeTempDir({ prefix: "bsc-power-" });
    try {
      const program = [Deno.execPath(), "run", "-A", "--quiet", SCENARIOS];
      const args = [name, await basculeExecutable(), directory];
      const command = await besideSystemd("this machine", ["timeout", "240", ...program, ...args]);
      const { code, said } = await outputOf(command);
      const ended = await Deno.readTextFile(`${directory}/ended`).catch(() => null);
      assert.equal(ended, ending, said);
      if (ending === null) assert.equal(code, 0, said);
      else await Deno.stat(`${directory}/expected`);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
}

scenario("a waiting node reports on the console, and stays stopped after bascule shutdown", null);
scenario("bascule shutdown --poweroff ends the system", "poweroff");
scenario("bascule shutdown --reboot restarts the system", "reboot");
scenario(
  "a low battery powers the system off only when the UPS has accepted the cycle",
  "poweroff",
);
