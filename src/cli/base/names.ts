/**
 * Arguments that name a group, a node, a volume or a term, with shell completion. The names are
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
  /** The problem codes, event rules and configuration keys. */
  terms(): readonly string[];
}

let known: KnownNames = { config: () => undefined, terms: () => [] };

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

/** Parses the name of a term, such as an event rule. */
export const ruleName: ValueParser<"sync", string> = {
  ...string({ metavar: "RULE" }),
  *suggest(prefix) {
    for (const text of known.terms()) if (text.startsWith(prefix)) yield { kind: "literal", text };
  },
};

/** Parses the name of a group or a term. The many terms are offered only if no group matches. */
export const explainedName: ValueParser<"sync", string> = {
  ...string({ metavar: "NAME" }),
  suggest(prefix) {
    const groups = [...groupName.suggest!(prefix)];
    return groups.length > 0 ? groups : ruleName.suggest!(prefix);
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
