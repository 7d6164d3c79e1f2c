/**
 * `deno task test [PATH...]`: all tests, or those of some files and folders.
 *
 * Tests of whole agents wait most of their time, for deadtimes, boots and other machines: they run beside
 * all others, in a process of their own. What a file says is shown in one piece, when it is through.
 *
 * @module
 */

const ROOT = new URL("..", import.meta.url).pathname;
/** Folders of tests whose machines, real or not, wait for each other. */
const HOSTS = ["demo", "e2e", "lab"];
/** What Deno says before the tests of a file. */
const NEXT_FILE = /running \d+ tests? from /;

/** What each of two processes tests, of the names in the folder of tests. */
export function partsOf(names: Iterable<string>): readonly string[][] {
  const tests = [...names].filter((name) => !name.includes(".") || name.endsWith("_test.ts"));
  const isOfHosts = (name: string) => HOSTS.includes(name);
  return [tests.filter(isOfHosts), tests.filter((name) => !isOfHosts(name))]
    .map((part) => part.toSorted());
}

/** Keeps lines until all of a file's are there. */
export class FileByFile {
  readonly #show: (text: string) => void;
  #text = "";

  constructor(show: (text: string) => void) {
    this.#show = show;
  }

  /** Takes a line with its end. */
  take(line: string): void {
    if (NEXT_FILE.test(line)) this.showRest();
    this.#text += line;
  }

  /** Shows what is kept. */
  showRest(): void {
    if (this.#text !== "") this.#show(this.#text);
    this.#text = "";
  }
}

function start(paths: readonly string[], output: "piped" | "inherit"): Deno.ChildProcess {
  // Types are for `deno task tidy`. Here Deno would check a Worker's modules while a test waits for it.
  const test = [Deno.execPath(), "test", "-A", "--quiet", "--no-check", ...paths];
  // What tests write to standard error belongs to them, too.
  const both = ["sh", "-c", 'exec "$@" 2>&1', "sh"];
  const [program = "", ...args] = output === "piped" ? [...both, ...test] : test;
  return new Deno.Command(program, { args, stdin: "null", stdout: output }).spawn();
}

async function showFileByFile({ stdout }: Deno.ChildProcess, kept: FileByFile): Promise<void> {
  let rest = "";
  for await (const text of stdout.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop()!;
    for (const line of lines) kept.take(`${line}\n`);
  }
  kept.take(rest);
  kept.showRest();
}

async function testAll(): Promise<number> {
  const encoder = new TextEncoder();
  const show = (text: string) => {
    const bytes = encoder.encode(text);
    for (let at = 0; at < bytes.length;) at += Deno.stdout.writeSync(bytes.subarray(at));
  };
  const names = [...Deno.readDirSync(`${ROOT}tests`)].map(({ name }) => name);
  const runs = partsOf(names).map((part) => {
    const child = start(part.map((name) => `${ROOT}tests/${name}`), "piped");
    const kept = new FileByFile(show);
    return { child, kept, shown: showFileByFile(child, kept) };
  });
  // Whoever ends this wants to see where it stands.
  Deno.addSignalListener("SIGTERM", () => {
    for (const { child, kept } of runs) {
      kept.showRest();
      child.kill("SIGTERM");
    }
  });
  const codes = await Promise.all(runs.map(async ({ child, shown }) => {
    await shown;
    return (await child.status).code;
  }));
  return Math.max(...codes);
}

if (import.meta.main) {
  Deno.exit(
    Deno.args.length === 0 ? await testAll() : (await start(Deno.args, "inherit").status).code,
  );
}
