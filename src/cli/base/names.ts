/**
 * Arguments that name a group, a node, a volume or a rule, with shell completion. The names are
 * supplied only for a completion, because the configuration parser would slow down every `status`.
 *
 * @module
 */

import { string, type ValueParser } from "@optique/core/valueparser";
import { defaultConfigFile } from "./global_options.ts";
import type { Config } from "../../config/types.ts";
import { writtenName } from "../../config/constraints/instances.ts";

/** The sources of the names that are suggested. */
export interface KnownNames {
  config(): Config | undefined;
  readonly rules: readonly string[];
}

let known: KnownNames = { config: () => undefined, rules: [] };

/** Must precede a completion. */
export function suggestFrom(names: KnownNames): void {
  known = names;
}

export const groupName = nameOf(
  "GROUP",
  ({ groups }) =>
    [...new Set(groups.flatMap(({ name }) => [writtenName(name), name]))].map((name) => ({ name })),
);
export const nodeName = nameOf("NODE", (config) => config.nodes);
export const volumeName = nameOf("VOLUME", (config) => config.volumes);

/** Parses the rule name of an event, and completes it from the list of known rules. */
export const ruleName: ValueParser<"sync", string> = {
  ...string({ metavar: "RULE" }),
  *suggest(prefix) {
    for (const text of known.rules) if (text.startsWith(prefix)) yield { kind: "literal", text };
  },
};

/**
 * Creates a parser that completes names from the configuration. It accepts any text, because each
 * command reports unknown names itself.
 */
function nameOf(
  metavar: "GROUP" | "NODE" | "VOLUME",
  all: (config: Config) => readonly { readonly name: string }[],
): ValueParser<"sync", string> {
  return {
    ...string({ metavar }),
    *suggest(prefix) {
      const config = known.config();
      for (const { name } of config === undefined ? [] : all(config)) {
        if (name.startsWith(prefix)) yield { kind: "literal", text: name };
      }
    },
  };
}

/** Finds the configuration file in a command line that is still too incomplete to be parsed. */
export function configNamedIn(args: readonly string[]): string {
  for (const [index, word] of args.entries()) {
    if (word.startsWith("--config=")) return word.slice("--config=".length);
    const next = args[index + 1];
    if ((word === "-c" || word === "--config") && next) return next;
  }
  return defaultConfigFile();
}
