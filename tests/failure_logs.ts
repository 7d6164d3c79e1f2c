/** Keeps the complete logs of a failed test, whose own directory is removed. */
import { existsSync } from "node:fs";
import { errorMessage } from "../src/base/errors.ts";
import { ROOT } from "../tools/source_tree.ts";

const FOLDER = `${ROOT}/dist/failures`;

/**
 * Copies these files to a new folder in `dist/failures`, and returns a sentence for the test's error.
 * It never throws, because that would hide the failure itself.
 */
export function keepLogs(paths: readonly string[]): string {
  try {
    Deno.mkdirSync(FOLDER, { recursive: true });
    const folder = Deno.makeTempDirSync({ dir: FOLDER });
    for (const path of paths.filter((each) => existsSync(each))) {
      Deno.copyFileSync(path, `${folder}/${path.slice(1).replaceAll("/", "-")}`);
    }
    return `The complete logs are in ${folder}.`;
  } catch (error) {
    return `Cannot keep the logs in ${FOLDER}: ${errorMessage(error)}`;
  }
}
