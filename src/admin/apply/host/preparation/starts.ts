/** Keeps the scripts of packages from starting a group's units, and reports what else they start. */
import { resolve } from "node:path";
import { listed } from "../../../../base/format.ts";
import { statePath } from "../../../../base/state_entries.ts";
import type { Config } from "../../../../config/types.ts";
import { namesIn, readTextOrEmpty } from "../../../../os/best_effort.ts";
import type { Query } from "../../../../resource/comparison/packages.ts";
import { writeUnitFile } from "../../../../resource/systemd/drop_in.ts";
import { gatePath, gateText, removeGates } from "../../../../resource/systemd/start_gate.ts";
import { exists } from "../../../remote/service_files.ts";
import type { Blueprint } from "../../blueprint.ts";
import { runProgram, syncFileSystem } from "../programs.ts";

/** Every process that descends from the package manager has this variable. */
export const INSTALLATION_MARK = `BASCULE_INSTALLATION=${Deno.pid}`;

/** A running agent would remove gates of its own for units that its configuration does not have yet. */
const ownerOf = ({ paths }: Config) => resolve(statePath(paths.state, "apply-installed.json"));

/** The units do not exist yet, so each gate has the form that no condition of its unit can bypass. */
export async function closeGates(config: Config, blueprints: readonly Blueprint[]): Promise<void> {
  for (const { main, unit } of blueprints.flatMap(({ machine }) => machine.units)) {
    if (exists(gatePath(unit))) continue;
    writeUnitFile(gatePath(unit), gateText({ main, owner: ownerOf(config) }));
  }
  await syncFileSystem("/etc/systemd");
  await runProgram("systemctl", "daemon-reload");
}

/** Nothing would remove these gates after an undo. The units must have been disabled. */
export async function openGates(config: Config): Promise<void> {
  await removeGates(ownerOf(config));
}

/** The services and sockets that run. */
export async function activeUnits(query: Query): Promise<string[]> {
  const options = ["--type=service,socket", "--state=running,listening,activating", "--plain"];
  const lines = await query("systemctl", "list-units", "--no-legend", "--full", ...options);
  return lines.map((line) => line.trim().split(" ")[0]!);
}

/** Returns the warning about these units, and about the processes that the scripts have left. */
export function startWarning(node: string, units: readonly string[]): string | undefined {
  const processes = namesIn("/proc").filter((pid) =>
    /^\d+$/.test(pid) &&
    readTextOrEmpty(`/proc/${pid}/environ`).split("\0").includes(INSTALLATION_MARK)
  ).map((pid) => `${readTextOrEmpty(`/proc/${pid}/comm`).trim()} (process ${pid})`);
  const all = [...units, ...processes];
  if (all.length === 0) return undefined;
  return `warning: the installation has started ${listed(all)}. If clients could reach a second ` +
    `copy of a service in that way, stop it on ${node}`;
}
