/** The command `bascule backup cancel`. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { argument } from "@optique/core/primitives";
import { pauseAfter } from "../../backup/schedule/copy_times.ts";
import { formatDuration } from "../../base/format.ts";
import { type Command, defineCommand } from "../base/command.ts";
import { EXIT } from "../../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { printLine } from "../base/output.ts";
import { subjectOf, tell } from "../../api/snapshots.ts";

export const cancelCommand: Command = defineCommand(
  "cancel",
  message`End the running backup on either data node, and postpone the next scheduled one.`,
  object({ volume: argument(volumeName, { description: message`The name of the volume.` }) }),
  async (options) => {
    const subject = subjectOf(options);
    await tell(subject, "cancel", "backup");
    printLine(`volume ${options.volume}: any running backup has been cancelled`);
    const pause = pauseAfter(Date.now(), subject.volume.backup ?? {});
    if (pause > 0) printLine(`The schedule resumes in ${formatDuration(pause)}.`);
    return EXIT.done;
  },
);
