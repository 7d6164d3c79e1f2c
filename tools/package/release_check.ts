/** Decides whether a checkout may be released. */
import { cleanCommit, coverageOf } from "../test/full_runs.ts";

/** With more missing files than this, the whole set is recommended instead of a list. */
const MOST_NAMED = 60;

/**
 * Returns the lines that state what the tests have shown.
 *
 * @throws unless the checkout is unmodified, and each of the test files has passed on its commit
 */
export async function checkRelease(root: string, files: readonly string[]): Promise<string[]> {
  const commit = await cleanCommit(root);
  if (commit === null) {
    throw new Error("a release must be built from a Git checkout without uncommitted changes");
  }
  const { missing, unsteady, untested } = coverageOf(root, commit, files);
  if (missing.length > 0) {
    const paths = missing.length > MOST_NAMED ? [] : missing;
    throw new Error(
      `${missing.length} of ${files.length} test files have not passed in the full set on commit ` +
        `${commit}. A file does not count if one of its tests lacked root or a program. Run:\n` +
        [".ci/run --full", ...paths].join(" "),
    );
  }
  return [
    `All ${files.length} test files have passed in the full set on commit ${commit}.`,
    ...unsteady.map((file) => `Warning: ${file} has also failed on this commit.`),
    ...untested.map((need) => `Warning: the tests that need ${need} did not run.`),
  ];
}
