/** Makes a backup available as a disk on this machine. */
import { attachExport } from "../agent/volumes/snapshot_device.ts";
import { Attachment, FORMS, obstacleTo } from "../backup/attach/attachment.ts";
import { BackupView } from "../backup/attach/view.ts";
import { exists } from "../backup/image.ts";
import { warnIfSuspect } from "../backup/jobs/history.ts";
import { type PlaceOptions, withRepository } from "../backup/jobs/place.ts";
import { errorMessage } from "../base/errors.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import type { Terminal } from "../base/terminal.ts";
import { loadConfig } from "../config/load.ts";
import { selfCommand } from "../os/process/self.ts";

/**
 * The environment variable that marks the background process of `attach`. Its value is the form in
 * which the backup is served, such as "file".
 */
const SERVES = "BASCULE_SERVES_BACKUP";

type Options = PlaceOptions & {
  readonly id: number;
  readonly as?: typeof FORMS[number] | undefined;
};

/** Attaches a backup. The command runs a second time in the background, where it serves the data. */
export function attachBackup(options: Options): Promise<number> {
  return explained(options, "attached", Deno.env.has(SERVES) ? serve : attach);
}

/** Removes an attached backup, with the changes that were made to it. */
export function detachBackup(options: Options): Promise<number> {
  return explained(options, "detached", detach);
}

async function explained(
  options: Options,
  result: string,
  work: (attachment: Attachment, options: Options) => Promise<unknown>,
): Promise<number> {
  const { volume, id, paths } = options;
  const runtime = paths.runtime ?? (Deno.uid() === 0 ? "/run" : Deno.env.get("XDG_RUNTIME_DIR"));
  if (!runtime) {
    throw new CommandError("XDG_RUNTIME_DIR is not set. Add --runtime-dir DIR", EXIT.usage);
  }
  try {
    await work(new Attachment(runtime, volume, id), options);
    return EXIT.done;
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(
      `backup ${id} of volume ${volume} was not ${result}: ${errorMessage(error)}`,
    );
  }
}

async function attach(attachment: Attachment, options: Options): Promise<void> {
  const { volume, id, as: form = FORMS.find((each) => obstacleTo(each) === null)! } = options;
  const { terminal } = options;
  const { directory, socket, image, owner } = attachment;
  const detach = `"bascule backup detach ${volume} ${id}"`;
  const obstacle = obstacleTo(form);
  if (obstacle !== null) throw new Error(obstacle);
  if (exists(directory)) throw new Error(`it is already attached. Run ${detach} first`);
  Deno.mkdirSync(directory, { mode: 0o700 });
  try {
    await startServer(attachment, form);
    if (form === "device") {
      const volumes = loadConfig(options.config, options.paths).config?.volumes ?? [];
      terminal.printLine(await attachExport(owner, socket, "", volumes));
    } else terminal.printLine(form === "file" ? image : `nbd+unix:///?socket=${socket}`);
  } catch (error) {
    await attachment.remove(terminal.printError);
    throw error;
  }
  showLog(attachment, terminal);
  terminal.printError(
    `Changes to the attached backup are temporary. When you have finished, run ${detach}`,
  );
}

async function startServer({ log }: Attachment, form: string): Promise<void> {
  const server = new Deno.Command("sh", {
    args: ["-c", 'exec "$@" 2>"$0"', log, ...selfCommand(), ...Deno.args],
    env: { [SERVES]: form },
    stdin: "null",
    stdout: "piped",
    detached: true,
  }).spawn();
  for await (const _ready of server.stdout) return server.unref();
  const { code } = await server.status;
  throw new CommandError(
    Deno.readTextFileSync(log).trim() || `the background process exited with code ${code}`,
    code === EXIT.usage ? code : EXIT.failed,
  );
}

function serve(attachment: Attachment, options: Options): Promise<number> {
  const { terminal } = options;
  attachment.register();
  return withRepository(options, "read", async (repository) => {
    await warnIfSuspect(repository, options);
    // Leave the working directory, so that this process does not keep a volume from being
    // unmounted.
    Deno.chdir("/");
    // A damaged backup can be attached too. Only reads of a damaged range fail.
    using view = new BackupView(repository, await repository.manifest(options.id));
    const logged = new Set<string>();
    view.onError = (why) => {
      if (!logged.has(why)) terminal.printError(`a request to the attached backup failed: ${why}`);
      logged.add(why);
    };
    await attachment.serve(
      view,
      Deno.env.get(SERVES) === "file",
      () => terminal.printLine("ready"),
    );
  });
}

async function detach(attachment: Attachment, { volume, id, terminal }: Options): Promise<void> {
  if (!exists(attachment.directory)) throw new Error("it is not attached on this machine");
  showLog(attachment, terminal);
  await attachment.remove(terminal.printError);
  terminal.printLine(`volume ${volume}: detached backup ${id}`);
}

function showLog({ log }: Attachment, terminal: Terminal): void {
  const text = exists(log) ? Deno.readTextFileSync(log).trim() : "";
  if (text !== "") terminal.printError(text);
}
