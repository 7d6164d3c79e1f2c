/** Installs the start gates of the units that a node may run for the cluster. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { statePath } from "../../../base/state_entries.ts";
import { readText } from "../../../config/file.ts";
import { layoutOf } from "../../../config/groups/origin.ts";
import type { Config } from "../../../config/types.ts";
import { withTimeout } from "../../../os/process/timers.ts";
import { dropInPath, writeUnitFile } from "../../../resource/systemd/drop_in.ts";
import { awaitHarmlessReload } from "../../../resource/systemd/safe_reload.ts";
import {
  gatedUnitOf,
  gatePath,
  gateText,
  removeGates,
} from "../../../resource/systemd/start_gate.ts";
import {
  hasSystemd,
  showParts,
  unitsIn,
  type UnitState,
} from "../../../resource/systemd/systemctl.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { PROGRAM } from "../requests.ts";
import { runProgram, syncFileSystem } from "./programs.ts";
import { resourcesOn, stateOfUnit } from "./services.ts";
import { GateRecord } from "../../../resource/systemd/gate_record.ts";

const TIMEOUT_MS = 60_000;

function mainUnits(config: Config, node: string): string[] {
  return resourcesOn(config, node).flatMap((each) => gatedUnitOf(each) ?? []);
}

/** The units that need a gate, each with the unit of its resource. */
async function gatedUnits(config: Config, node: string) {
  const found: { main: string; state: UnitState }[] = [];
  for (const main of hasSystemd() ? mainUnits(config, node) : []) {
    const state = await stateOfUnit(main);
    // The host checks report an alias and a missing unit.
    if (state.Id !== main || state.LoadState !== "loaded") continue;
    const parts = await withTimeout(TIMEOUT_MS, (signal) => showParts(state, signal));
    found.push(...[state, ...parts].map((state) => ({ main, state })));
  }
  // A part of several resources could not start with all of them.
  return found.filter(({ main, state: { Id } }) =>
    Id === main || found.filter(({ state }) => state.Id === Id).length === 1
  );
}

/** Maps each unit whose gate is missing or out of date to the text of that gate. */
async function missingGates(
  config: Config,
  node: string,
  owner = resolve(config.paths.state),
): Promise<Map<string, string>> {
  const program = ["/usr/bin/bascule", PROGRAM].find((path) => statIfExists(path)) ??
    Deno.execPath();
  const missing = new Map<string, string>();
  for (const { main, state: { Id, FragmentPath, DropInPaths } } of await gatedUnits(config, node)) {
    const loaded = [FragmentPath, ...unitsIn(DropInPaths)];
    const definition = loaded.filter((path) => path !== gatePath(Id) && path !== dropInPath(Id))
      .map((path) => readText(path)).join("\n");
    const text = gateText({ main, owner, program, definition });
    if (readText(gatePath(Id)) !== text || !loaded.includes(gatePath(Id))) missing.set(Id, text);
  }
  return missing;
}

/** The units of the `prepared` groups may not have been installed yet. */
export async function needsGates(
  config: Config,
  node: string,
  prepared: readonly string[],
): Promise<boolean> {
  const groups = config.groups.filter(({ name }) => prepared.includes(name));
  return hasSystemd() && mainUnits({ ...config, groups }, node).length > 0 ||
    (await missingGates(config, node)).size > 0;
}

/** Writes the missing gates. This does not affect a running unit. */
export async function installGates(config: Config, node: string): Promise<void> {
  // The wait comes first, because the agent assumes that systemd has loaded the text of each gate.
  await awaitHarmlessReload();
  for (const [unit, text] of await missingGates(config, node)) writeUnitFile(gatePath(unit), text);
  await syncFileSystem("/etc/systemd");
  await new GateRecord(config.paths.state).update(mainUnits(config, node));
  await runProgram("systemctl", "daemon-reload");
}

/**
 * An agent that starts without the new group would remove its own gates of these units. The gates
 * of a copy therefore have another owner, until {@link installGates} replaces them.
 */
const ownerOfCopies = ({ paths }: Config) => resolve(statePath(paths.state, "apply-copies"));

/** Keeps the units of a volume's group from starting while its originals are aside. */
export async function installCopyGates(
  config: Config,
  node: string,
  volume: string,
): Promise<void> {
  const groups = [layoutOf(config.groups, volume)!.group];
  for (
    const [unit, text] of await missingGates({ ...config, groups }, node, ownerOfCopies(config))
  ) {
    if (!existsSync(gatePath(unit))) writeUnitFile(gatePath(unit), text);
  }
  await syncFileSystem("/etc/systemd");
  await runProgram("systemctl", "daemon-reload");
}

/** Removes the gates of {@link installCopyGates}. */
export async function removeCopyGates(config: Config): Promise<void> {
  if ((await removeGates(ownerOfCopies(config))).length > 0) await syncFileSystem("/etc/systemd");
}
