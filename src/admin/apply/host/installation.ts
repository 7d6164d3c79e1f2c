/** Installs the executable and the agent's service on a node that has none. */
import { dirname } from "node:path";
import { quote, shellLine, shellQuote } from "../../../base/quote.ts";
import { DEFAULT_CONFIG_FILE } from "../../../config/file.ts";
import { syncFolderOf } from "../../../os/disk/durable_file.ts";
import { PROGRAM } from "../requests.ts";
import { OPENRC_SCRIPT, serviceManager } from "./agent_service.ts";
import { runProgram } from "./programs.ts";

const UNIT = "/etc/systemd/system/bascule.service";

/** Installs the running executable. */
export function installProgram(): void {
  install(PROGRAM, 0o755, (draft) => Deno.copyFileSync(Deno.execPath(), draft));
}

/** Installs the service that runs `program` with this configuration file. */
export async function installUnit(program: string, file: string): Promise<void> {
  if (serviceManager() === "OpenRC") return await installScript(program, file);
  const unit = await import("../../../../config/bascule.service", { with: { type: "text" } });
  const word = (text: string) => /^[\w/.-]+$/.test(text) ? text : quote(text).replace(/%/g, "%%");
  const option = file === DEFAULT_CONFIG_FILE ? "" : ` -c ${word(file).replace(/\$/g, "$$$$")}`;
  const text = unit.default.replaceAll(PROGRAM, () => word(program) + option);
  install(UNIT, 0o644, (draft) => Deno.writeTextFileSync(draft, text));
  await runProgram("systemctl", "daemon-reload");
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
