/** Installs the executable and the agent's service on a node that has none. */
import { dirname } from "node:path";
import { quote, shellLine, shellQuote } from "../../../base/quote.ts";
import { DEFAULT_CONFIG_FILE } from "../../../config/file.ts";
import { syncFolderOf } from "../../../os/disk/durable_file.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { INSTALLED_FILES } from "../../installed_files.ts";
import { PROGRAM } from "../requests.ts";
import { OPENRC_SCRIPT, serviceCommand, serviceManager } from "./agent_service.ts";
import { runProgram } from "./programs.ts";

const UNITS = "/etc/systemd/system";
const UNIT = "bascule.service";

/** Installs the running executable. */
export function installProgram(): void {
  install(PROGRAM, 0o755, (draft) => Deno.copyFileSync(Deno.execPath(), draft));
}

/** Installs the service that runs `program` with this configuration file. */
export async function installUnit(program: string, file: string): Promise<void> {
  if (serviceManager() === "OpenRC") return await installScript(program, file);
  // The unit marks the installation as complete, so it comes last.
  await installMissingFiles(program);
  const { default: unit } = await INSTALLED_FILES.find(({ name }) => name === UNIT)!.read();
  const option = file === DEFAULT_CONFIG_FILE ? "" : ` -c ${word(file).replace(/\$/g, "$$$$")}`;
  const text = unit.replaceAll(PROGRAM, () => word(program) + option);
  install(`${UNITS}/${UNIT}`, 0o644, (draft) => Deno.writeTextFileSync(draft, text));
  await runProgram("systemctl", "daemon-reload");
}

/** Adds what a standalone installation lacks that an administrator or an older version has made. */
export async function completeInstallation(): Promise<void> {
  if (serviceManager() !== "systemd" || !(await serviceCommand())?.includes(PROGRAM)) return;
  await installMissingFiles(PROGRAM);
}

async function installMissingFiles(program: string): Promise<void> {
  for (const { name, path = `${UNITS}/${name}`, read } of INSTALLED_FILES) {
    if (name === UNIT || statIfExists(path) !== undefined) continue;
    const text = (await read()).default.replaceAll(PROGRAM, () => word(program));
    install(path, 0o644, (draft) => Deno.writeTextFileSync(draft, text));
  }
}

/** Quotes a word for a unit file. */
function word(text: string): string {
  return /^[\w/.-]+$/.test(text) ? text : quote(text).replace(/%/g, "%%");
}

async function installScript(program: string, file: string): Promise<void> {
  const script = await import("../../../../config/bascule.openrc", { with: { type: "text" } });
  const option = file === DEFAULT_CONFIG_FILE
    ? ""
    : `agent_options="$agent_options "${shellQuote(shellLine("-c", file))}\n`;
  const text = script.default.replace(PROGRAM, () => program)
    .replace(/^(?=command_args=)/m, () => option);
  install(OPENRC_SCRIPT, 0o755, (draft) => Deno.writeTextFileSync(draft, text));
}

/** A partly written file must not pass as an installation after an interruption. */
export function install(path: string, mode: number, write: (draft: string) => void): void {
  const draft = `${dirname(path)}/.bascule-new`;
  Deno.mkdirSync(dirname(path), { recursive: true });
  write(draft);
  Deno.chmodSync(draft, mode);
  using file = Deno.openSync(draft);
  file.syncSync();
  Deno.renameSync(draft, path);
  syncFolderOf(path);
}
