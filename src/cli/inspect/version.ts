/**
 * `bascule version`: shows the versions of bascule and its runtime.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import meta from "../../../deno.json" with { type: "json" };
import { defineCommand } from "../base/command.ts";
import { EXIT } from "../base/exit.ts";
import { printLine } from "../base/output.ts";

/** The version of this program. */
export const VERSION: string = meta.version;

export const versionCommand = defineCommand(
  "version",
  message`Show the versions of bascule, Deno and V8.`,
  object({}),
  runVersion,
);

export function runVersion(): Promise<number> {
  printLine(`bascule ${VERSION} (Deno ${Deno.version.deno}, V8 ${Deno.version.v8})`);
  return Promise.resolve(EXIT.done);
}
