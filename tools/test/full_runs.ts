/**
 * The record of the full set, which a release requires. Each run of `--full` in an unmodified checkout
 * writes one file to `dist/full-runs/COMMIT`, with a line of JSON for each process that has ended. The
 * unit is the test file, so any mixture of shards, paths, machines and interrupted runs adds up.
 *
 * @module
 */
import { namesIn } from "../../src/os/best_effort.ts";
import { outputOf } from "../programs.ts";
import { packagesFor } from "./packages.ts";

/** The result of one test process. */
export interface Result {
  readonly files: readonly string[];
  readonly passed: boolean;
  /** What its skipped tests lacked. */
  readonly needs: readonly string[];
}

/** What the runs of one commit have shown. */
export interface Coverage {
  /** The test files that have not passed. */
  readonly missing: readonly string[];
  /** The test files that have passed, but have also failed in another run. */
  readonly unsteady: readonly string[];
  /** The abilities of a machine for whose lack a test file has never run completely. */
  readonly untested: readonly string[];
}

/** The commit of a checkout, or null if it has uncommitted changes or is not a repository. */
export async function cleanCommit(root: string): Promise<string | null> {
  const git = (...args: string[]) => outputOf(["git", ...args], "git", { cwd: root });
  const changes = await git("--no-optional-locks", "status", "--porcelain").catch(() => null);
  return changes === "" ? (await git("rev-parse", "HEAD")).trim() : null;
}

function folderOf(root: string, commit: string): string {
  return `${root}/dist/full-runs/${commit}`;
}

/** Writes the record of one run. */
export class FullRun {
  /** The random name lets the records of several machines be copied into one folder. */
  readonly #name = `${crypto.randomUUID()}.jsonl`;
  #commit: string | null;

  /** @param commit the result of {@linkcode cleanCommit} before the first test began */
  constructor(private readonly root: string, commit: string | null) {
    this.#commit = commit;
  }

  /** False from the moment at which the checkout was found to differ from the commit. */
  get isRecording(): boolean {
    return this.#commit !== null;
  }

  async add(result: Result): Promise<void> {
    if (await cleanCommit(this.root) !== this.#commit) this.#commit = null;
    if (this.#commit === null) return;
    const folder = folderOf(this.root, this.#commit);
    Deno.mkdirSync(folder, { recursive: true });
    Deno.writeTextFileSync(`${folder}/${this.#name}`, `${JSON.stringify(result)}\n`, {
      append: true,
    });
  }
}

/** As in CI, a test may be skipped for a limit of the kernel, but not for a program or for root. */
function counts({ passed, needs }: Result): boolean {
  return passed && !needs.includes("root") && packagesFor(needs).length === 0;
}

/** Adds up all recorded runs of a commit, which has these test files. */
export function coverageOf(root: string, commit: string, files: readonly string[]): Coverage {
  const folder = folderOf(root, commit);
  // A line counts only with its end, which a power failure may have cut off.
  const results = namesIn(folder)
    .flatMap((name) => Deno.readTextFileSync(`${folder}/${name}`).split("\n").slice(0, -1))
    .map((line): Result => JSON.parse(line));
  const [missing, unsteady, untested] = [[] as string[], [] as string[], new Set<string>()];
  for (const file of files) {
    const own = results.filter((result) => result.files.includes(file));
    const [best] = own.filter(counts).sort((one, other) => one.needs.length - other.needs.length);
    if (best === undefined) missing.push(file);
    else if (own.some(({ passed }) => !passed)) unsteady.push(file);
    for (const need of best?.needs ?? []) untested.add(need);
  }
  return { missing, unsteady, untested: [...untested].sort() };
}
