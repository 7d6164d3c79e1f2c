/** Installs the executable and the agent's unit on a node that has none. */
import { dirname } from "node:path";
import { quote } from "../../../base/quote.ts";
import { DEFAULT_CONFIG_FILE } from "../../../config/file.ts";
import type { Config } from "../../../config/types.ts";
import { syncFolderOf } from "../../../os/disk/durable_file.ts";
import { hasSystemd } from "../../../resource/systemd/systemctl.ts";
import { nodeOfHost } from "../../base/options.ts";
import type { HostFacts } from "../facts.ts";
import { PROGRAM } from "../requests.ts";
import { isStandalone, runProgram } from "./programs.ts";
import { stateOfUnit } from "./services.ts";

const UNIT = "/etc/systemd/system/bascule.service";

/** Finds out whether systemd would start an agent for this node with this configuration file. */
export async function inspectUnit(
  { file, nodes }: Config,
  node: string,
  isAgentRunning: boolean,
): Promise<Pick<HostFacts, "hasUnit" | "unstartable">> {
  const manually = 'Use "bascule config push", and start or restart the agent yourself';
  if (!hasSystemd()) return { hasUnit: true, unstartable: `systemd is not running. ${manually}` };
  const { LoadState, ExecStart, ActiveState } = await stateOfUnit("bascule.service");
  const hasUnit = LoadState !== "not-found";
  const reasons = [
    isAgentRunning && ActiveState === "inactive" &&
    `the agent was not started by bascule.service. ${manually}`,
    !isAgentRunning && ActiveState === "active" &&
    "bascule.service is active, but its socket is not in paths.runtime. Correct [paths]",
    hasUnit && LoadState !== "loaded" &&
    `bascule.service cannot be loaded (${LoadState}). See "systemctl status bascule"`,
    !hasUnit && !isStandalone() &&
    "a node needs the Debian package or the standalone executable. Install one of them",
    hasUnit && file !== DEFAULT_CONFIG_FILE && !ExecStart.includes(file) &&
    `bascule.service does not use ${file}. Add --config to its ExecStart`,
    nodeOfHost(nodes, Deno.hostname())?.name !== node && !ExecStart.includes("--node") &&
    `the host name is ${Deno.hostname()}. Run "hostnamectl hostname ${node}" on that machine`,
  ];
  return { hasUnit, unstartable: reasons.find((each) => each !== false) ?? null };
}

/** Installs the running executable. */
export function installProgram(): void {
  install(PROGRAM, 0o755, (draft) => Deno.copyFileSync(Deno.execPath(), draft));
}

/** Installs the unit that runs `program` with this configuration file. */
export async function installUnit(program: string, file: string): Promise<void> {
  const unit = await import("../../../../config/bascule.service", { with: { type: "text" } });
  const word = (text: string) => /^[\w/.-]+$/.test(text) ? text : quote(text).replace(/%/g, "%%");
  const option = file === DEFAULT_CONFIG_FILE ? "" : ` -c ${word(file).replace(/\$/g, "$$$$")}`;
  const text = unit.default.replaceAll(PROGRAM, () => word(program) + option);
  install(UNIT, 0o644, (draft) => Deno.writeTextFileSync(draft, text));
  await runProgram("systemctl", "daemon-reload");
}

/** A partly written file must not pass as an installation after an interruption. */
function install(path: string, mode: number, write: (draft: string) => void): void {
  const draft = `${dirname(path)}/.bascule-new`;
  Deno.mkdirSync(dirname(path), { recursive: true });
  write(draft);
  Deno.chmodSync(draft, mode);
  using file = Deno.openSync(draft);
  file.syncSync();
  Deno.renameSync(draft, path);
  syncFolderOf(path);
}
