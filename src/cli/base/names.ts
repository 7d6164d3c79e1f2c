/**
 * Arguments that name a group, a node, a volume or a rule, with shell completion.
 *
 * @module
 */

import { string, type ValueParser } from "@optique/core/valueparser";
import { DEFAULT_CONFIG_FILE } from "../../config/file.ts";
import { loadConfig } from "../../config/load.ts";
import type { Config } from "../../config/types.ts";
import { RULES } from "../../journal/rules.ts";
import { writtenName } from "../../config/ties/instances.ts";

/** A group of the configuration. */
export const groupName = nameOf(
  "GROUP",
  ({ groups }) =>
    [...new Set(groups.flatMap(({ name }) => [writtenName(name), name]))].map((name) => ({ name })),
);
/** A node of the configuration. */
export const nodeName = nameOf("NODE", (config) => config.nodes);
/** A volume of the configuration. */
export const volumeName = nameOf("VOLUME", (config) => config.volumes);

/** A rule of the journal. */
export const ruleName: ValueParser<"sync", string> = {
  ...string({ metavar: "RULE" }),
  *suggest(prefix) {
    for (const text of RULES.keys()) if (text.startsWith(prefix)) yield { kind: "literal", text };
  },
};

/** Takes any text: whether it names something is for the command to say. */
function nameOf(
  metavar: "GROUP" | "NODE" | "VOLUME",
  all: (config: Config) => readonly { readonly name: string }[],
): ValueParser<"sync", string> {
  return {
    ...string({ metavar }),
    *suggest(prefix) {
      const { config } = loadConfig(configNamedIn(Deno.args));
      for (const { name } of config === undefined ? [] : all(config)) {
        if (name.startsWith(prefix)) yield { kind: "literal", text: name };
      }
    },
  };
}

/** The configuration that a command line names before it is complete enough to be parsed. */
export function configNamedIn(args: readonly string[]): string {
  for (const [index, word] of args.entries()) {
    if (word.startsWith("--config=")) return word.slice("--config=".length);
    const next = args[index + 1];
    if ((word === "-c" || word === "--config") && next) return next;
  }
  return DEFAULT_CONFIG_FILE;
}
