/** Checks that this node can use the configured repository. */
import { KeyError } from "../patch.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { KEY_ADVICE, lacksKey } from "../../config/sections/backup.ts";
import { readKey } from "../secrets.ts";
import { reportOldVersions } from "./expiry.ts";
import { NoIdentityError } from "./memory.ts";
import { requireOwn, requireUnused } from "./ownership.ts";
import { type PlaceOptions, settingsOf, withRepository } from "./place.ts";

/** The key is missing or cannot be read, or it does not fit the repository. */
export class WrongKeyError extends CommandError {}

/** Throws if the configured repository, which does not exist, must not be created. */
export function requireKeyForCreation(options: PlaceOptions): void {
  const settings = settingsOf(options);
  if (options.keyFile !== undefined || !lacksKey(settings)) return;
  throw new WrongKeyError(
    `volume ${options.volume}: no repository is created at ${settings.to}, because anyone with ` +
      `access to it could read the backups. For [volumes.${options.volume}.backup], ` +
      `${KEY_ADVICE}. Then run "bascule apply"`,
  );
}

/** Throws unless the repository can be opened with the key, and belongs to the cluster. */
export async function checkRepository(options: PlaceOptions): Promise<number> {
  const isScheduled = options.schedule !== undefined;
  const { to, keyFile } = settingsOf(options);
  const wrongKey = ({ message }: Error) => new WrongKeyError(message);
  try {
    if (keyFile !== undefined) readKey(keyFile);
  } catch (error) {
    throw wrongKey(error as Error);
  }
  // The key must be testable before a cluster exists. An agent must repeat its check soon.
  const unlessUnknown = (error: Error) => {
    if (isScheduled || !(error instanceof NoIdentityError)) throw error;
    options.terminal.printError(
      `warning: missing or foreign backups may not have been detected: ${error.message}`,
    );
  };
  const ifAbsent = async () => {
    await requireUnused(options).catch(unlessUnknown);
    requireKeyForCreation(options);
  };
  await withRepository({ ...options, ifAbsent }, "list", async (repository) => {
    const known = await requireOwn(options, repository).catch(unlessUnknown);
    if (known?.unasked) unlessUnknown(known.unasked);
    // The failure makes the agent repeat the check soon.
    if (isScheduled && known?.unrecorded) throw new CommandError(known.unrecorded);
    if (!isScheduled) await reportOldVersions(repository, options.terminal);
  }).catch((error) => {
    throw error.cause instanceof KeyError ? wrongKey(error) : error;
  });
  const key = keyFile === undefined ? "No key is configured" : `The key in ${keyFile} fits`;
  options.terminal.printLine(
    `volume ${options.volume}: the repository ${to} can be opened. ${key}`,
  );
  return EXIT.done;
}
