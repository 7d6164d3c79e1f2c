/**
 * `bascule version`: shows the versions of bascule and its runtime.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { option } from "@optique/core/primitives";
import meta from "../../../deno.json" with { type: "json" };
import { BUNDLED } from "../../os/bundled_libc.ts";
import { defineCommand } from "../base/command.ts";
import { EXIT } from "../../base/exit.ts";
import { printLine } from "../base/output.ts";

/** The version of this program. */
export const VERSION: string = meta.version;

export const versionCommand = defineCommand(
  "version",
  message`Show the versions of bascule, Deno and V8.`,
  object({
    licenses: option("--licenses", {
      description:
        message`Also show the source versions and the licences of the bundled C libraries.`,
    }),
  }),
  runVersion,
);

function runVersion({ licenses }: { readonly licenses: boolean }): Promise<number> {
  printLine(`bascule ${VERSION} (Deno ${Deno.version.deno}, V8 ${Deno.version.v8})`);
  const notice = licenses &&
    (BUNDLED?.notice() ?? "This build contains no copy of glibc or libgcc.");
  if (notice) { for (const line of notice.split(/[\n\f]/)) printLine(line); }
  return Promise.resolve(EXIT.done);
}
