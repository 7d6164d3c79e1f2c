/** Registers the scenarios of this folder as tests. */
import assert from "node:assert/strict";
import { printLine } from "../../src/cli/base/output.ts";
import { basculeExecutable } from "../executable.ts";
import { testUnless, whyNot } from "../needs.ts";
import { besideSystemd, outputOf, systemdMissing } from "../resource/with_systemd.ts";

/** These are unpacked into a root of their own, because they would take this machine over. */
const PACKAGES = "firewalld,network-manager,openrc";

/** Runs a scenario with these programs of this machine, or in a root with Debian 13. */
export function scenarioTest(
  name: string,
  [file, scenario]: readonly [string, string],
  needs: readonly string[] | "Debian 13",
): void {
  const isOwnRoot = needs === "Debian 13";
  const reason = whyNot(isOwnRoot ? ["debootstrap"] : ["ip", "dbus-daemon", ...needs]);
  testUnless(reason ?? (systemdMissing || undefined), name, async () => {
    const program = new URL(file, import.meta.url).pathname;
    const run = [Deno.execPath(), "run", "-A", "--quiet", program, scenario];
    const command = ["timeout", "900", ...run, await basculeExecutable()];
    const system = isOwnRoot ? needs : "this machine";
    const { code, said } = await outputOf(
      await besideSystemd(system, command, undefined, PACKAGES),
    );
    assert.equal(code, 0, said);
    if (said !== "") printLine(said);
  });
}
