/** Tests that need a real systemd. */
import assert from "node:assert/strict";
import { whyNot } from "../needs.ts";

const BESIDE = new URL("./with_systemd.sh", import.meta.url).pathname;

/** Runs a command beside a systemd of its own; nothing that it starts outlives it. */
async function withSystemd(command: readonly string[]): Promise<{ code: number; said: string }> {
  const { code, stdout, stderr } = await new Deno.Command("sh", {
    args: [BESIDE, ...command],
    stdin: "null",
  }).output();
  return { code, said: new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr) };
}

/** Why systemd cannot run in namespaces on this machine; empty if it can. */
export const systemdMissing = await (async () => {
  const reason = whyNot(["root", "cc", "systemctl"]);
  if (reason !== undefined) return reason;
  return (await withSystemd(["true"])).code === 0 ? "" : "needs namespaces in which systemd starts";
})();

/** A program of this folder has to succeed beside it within so many seconds; `judge` gets what it said. */
export function systemdTest(
  name: string,
  [file = "", ...args]: readonly string[],
  seconds: number,
  judge?: (said: string) => void,
): void {
  if (systemdMissing !== "") {
    return Deno.test.ignore(`not run here (${systemdMissing}): ${name}`, () => {});
  }
  Deno.test(name, async () => {
    const program = new URL(file, import.meta.url).pathname;
    const command = [Deno.execPath(), "run", "-A", "--quiet", program, ...args];
    const { code, said } = await withSystemd(["timeout", `${seconds}`, ...command]);
    assert.equal(code, 0, said);
    judge?.(said);
  });
}
