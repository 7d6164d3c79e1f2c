/** The arguments that the backup commands share. */
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { integer, string } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import { volumeName } from "../base/names.ts";

/** The arguments that select a repository. */
export const placeOptions = {
  volume: argument(volumeName, { description: message`The name of the volume.` }),
  from: optional(option("--from", string({ metavar: "LOCATION" }), {
    description: message`Use this repository instead of the one in the configuration file.`,
  })),
  keyFile: optional(option("--key-file", path({ metavar: "FILE" }), {
    description: message`The key of an encrypted repository.`,
  })),
  credentialsFile: optional(option("--credentials-file", path({ metavar: "FILE" }), {
    description: message`The credentials for a repository on S3.`,
  })),
};

/** The argument that selects a backup. */
export const backupId = argument(integer({ metavar: "ID", min: 1 }), {
  description: message`The number of the backup.`,
});
