/** Runs external programs and shell scripts in tests. */
import assert from "node:assert/strict";
import { testUnless, whyNot } from "./needs.ts";

/** Runs a command, and returns its exit code, standard output and standard error. */
export async function ran(
  [program = "", ...args]: readonly string[],
  options: Deno.CommandOptions = {},
): Promise<[number, string, string]> {
  const { code, stdout, stderr } = await new Deno.Command(program, {
    args,
    stdin: "null",
    ...options,
  }).output();
  return [code, new TextDecoder().decode(stdout), new TextDecoder().decode(stderr)];
}

/** Runs a shell script in a directory, asserts that it succeeds, and returns its output. */
export async function sh(cwd: string, script: string): Promise<string> {
  const [code, out, err] = await ran(["sh", "-ec", script], { cwd });
  assert.equal(code, 0, `${script}\n${out}${err}`);
  return out;
}

/**
 * A test in a temporary directory. It is skipped unless the shell script `probe` succeeds. If the script
 * begins with `which PROGRAM...`, these words are passed to `whyNot`, so that a skipped test names
 * what is missing.
 */
export function testWhere(probe: string, name: string, body: (dir: string) => Promise<void>): void {
  const [, programs, rest = probe] = /^which ([^;]+);? ?(.*)$/s.exec(probe) ?? [];
  const reason = whyNot(programs?.split(" ") ?? [], [rest, `the privilege to run "${rest}"`]);
  testUnless(reason, name, async () => {
    const dir = await Deno.makeTempDir({ prefix: "bascule-test-" });
    try {
      await body(dir);
    } finally {
      await Deno.remove(dir, { recursive: true });
    }
  });
}
