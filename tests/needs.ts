/**
 * What a test needs from the machine. If something is missing, the test is skipped and its name lists
 * everything that is missing. The test runner turns these lists into one installation command, using
 * the table in `tools/test/packages.ts`.
 *
 * @module
 */

function exists(path: string): boolean {
  try {
    Deno.statSync(path);
    return true;
  } catch {
    return false;
  }
}

function has(need: string): boolean {
  if (need === "root") return Deno.uid() === 0;
  if (need.startsWith("/")) return exists(need);
  // A compiler cannot build the launcher without the headers of the C library.
  if (need === "cc" && !exists("/usr/include/stdint.h")) return false;
  return (Deno.env.get("PATH") ?? "").split(":").some((folder) => exists(`${folder}/${need}`));
}

/**
 * The reason to skip a test, or undefined if the test can run.
 *
 * @param needs each is "root", the name of a program, or the absolute path of a file
 * @param probe a shell script that must succeed, and the ability that it tests. It is run only if
 *   nothing else is missing.
 */
export function whyNot(
  needs: readonly string[],
  probe?: readonly [script: string, ability: string],
): string | undefined {
  const missing = [...new Set(needs)].filter((need) => !has(need));
  if (missing.length > 0) return `needs ${missing.join(", ")}`;
  if (probe === undefined) return undefined;
  const shell = new Deno.Command("sh", { args: ["-ec", probe[0]], stdin: "null" });
  return shell.outputSync().success ? undefined : `needs ${probe[1]}`;
}

/** Registers a test, which is skipped if there is a reason. */
export function testUnless(
  reason: string | undefined,
  name: string,
  body: (context: Deno.TestContext) => void | Promise<void>,
): void {
  if (reason === undefined) Deno.test(name, body);
  else Deno.test.ignore(`not run here (${reason}): ${name}`, () => {});
}

/** A replacement for `Deno.test` that skips the test unless all `needs` are met. */
export function testWith(
  ...needs: readonly string[]
): (name: string, body: (context: Deno.TestContext) => void | Promise<void>) => void {
  return (name, body) => testUnless(whyNot(needs), name, body);
}

/** The options `name` and `ignore` of a test that is skipped unless all `needs` are met. */
export function nameWith(
  needs: readonly string[],
  name: string,
): { name: string; ignore: boolean } {
  const reason = whyNot(needs);
  if (reason === undefined) return { name, ignore: false };
  return { name: `not run here (${reason}): ${name}`, ignore: true };
}

/** A replacement for `Deno.test` that skips the test if there is a reason. */
export function skippedFor(reason: string | undefined): ReturnType<typeof testWith> {
  return (name, body) => testUnless(reason, name, body);
}
