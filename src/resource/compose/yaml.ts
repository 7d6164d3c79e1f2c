/** Parses YAML. This file is imported on demand, so that only agents with a project load the parser. */

import { load } from "js-yaml";
import { errorMessage } from "../../base/errors.ts";

/** Throws if the text is invalid. The error does not quote the text, which may contain passwords. */
export function parseYaml(text: string): unknown {
  try {
    return load(text);
  } catch (error) {
    throw new Error(
      `cannot parse the output of Compose: ${errorMessage(error).split("\n")[0]}`,
    );
  }
}
