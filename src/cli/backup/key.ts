/** Creates the key of an encrypted repository. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { argument } from "@optique/core/primitives";
import { path } from "@optique/run/valueparser";
import { BackupKey } from "../../backup/encryption.ts";
import { writeNewFile } from "../../os/disk/durable_file.ts";
import { encode } from "../../wire/link_messages.ts";
import { type Command, defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { reasonOf } from "../../os/disk/file_errors.ts";
import { printLine } from "../base/output.ts";
import { readKey } from "../../backup/secrets.ts";

export const keyCommand: Command = defineCommand(
  "key",
  message`Create a key for encrypted backups. An existing file is never overwritten.`,
  object({ file: argument(path({ metavar: "FILE" }), { description: message`The key file.` }) }),
  ({ file }) => {
    try {
      writeNewFile(file, encode(BackupKey.generate()), 0o600);
    } catch (error) {
      throw new CommandError(`${file} cannot be created: ${reasonOf(error)}`);
    }
    printLine(
      `${file}: created key ${readKey(file).fingerprint}. Keep a copy of this file outside of ` +
        "the cluster, because no backup can be restored without it",
    );
    return Promise.resolve(EXIT.done);
  },
);
