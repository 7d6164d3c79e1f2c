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
import { ownCommit } from "./commit.ts";

/** The version of this program. */
export const VERSION: string = meta.version;

export const versionCommand = defineCommand(
  "version",
  message`Show the versions of bascule, Deno and V8, and the commit.`,
  object({
    licenses: option("--licenses", {
      description:
        message`Also show the source versions and the licences of the bundled C libraries.`,
    }),
  }),
  runVersion,
);

async function runVersion({ licenses }: { readonly licenses: boolean }): Promise<number> {
  const { deno, v8 } = Deno.version;
  // The commit comes last, because scripts select the other words by their position.
  printLine(`bascule ${VERSION} (Deno ${deno}, V8 ${v8}) commit ${await ownCommit()}`);
  const notice = licenses &&
    (BUNDLED?.notice() ?? "This build contains no copy of glibc or libgcc.");
  if (notice) { for (const line of notice.split(/[\n\f]/)) printLine(line); }
  return EXIT.done;
}
