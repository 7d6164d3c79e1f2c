/** Finds the systemd units that can run a witness, and the account that each of them should have. */
import { basename } from "node:path";
import { CommandError } from "../../base/exit.ts";
import { loadConfig } from "../../config/load.ts";
import { belongsToWitness } from "../../config/secrets/witness_account.ts";
import { whyRoot } from "../../config/secrets/witness_privileges.ts";
import { findLocalNode } from "../../config/selection.ts";
import type { Config } from "../../config/types.ts";
import { DEFAULT_PATHS } from "../../config/values/default_paths.ts";
import { namesIn, readTextOrEmpty } from "../../os/best_effort.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import { hasSystemd } from "../../resource/systemd/systemctl.ts";
import { WITNESS_INSTANCES } from "../witness_instances.ts";

/** The name of the drop-in. An instance's own file of this name hides that of the template. */
export const DROP_IN = "witness-account.conf";
const TIMEOUT_MS = 60_000;
const PROPERTIES = "LoadState,ActiveState,MainPID,ExecStart,Environment,FragmentPath,DropInPaths";
/** With these settings, the administrator has chosen the account, or relies on root. */
const OWN_SETTING =
  /^\s*(User|ExecCondition|ExecStartPre|ExecStartPost|ExecStop|ExecStopPost)\s*=/m;

/** A unit, and the directories that the drop-in assumes for it. */
export interface Place {
  readonly unit: string;
  readonly isInstance: boolean;
  readonly folder: string;
  readonly state: string;
  readonly runtime: string;
}

/** An installed unit. */
export interface AgentUnit extends Place {
  readonly isActive: boolean;
  readonly hasDropIn: boolean;
  /** Whether the agent runs under the witness's account. */
  readonly runsConfined: boolean;
  /** Undefined if the file is missing or invalid. */
  readonly config: Config | undefined;
  readonly isWitness: boolean;
  /** The reason why a witness must keep root, as a clause. */
  readonly whyRoot: string | null;
}

/** The place of `bascule.service`. */
export const ORDINARY: Place = {
  ...{ unit: "bascule.service", isInstance: false, folder: "/etc/bascule" },
  ...DEFAULT_PATHS,
};

/** The places of the configured instances of the template. */
export function instancePlaces(): Place[] {
  return namesIn(WITNESS_INSTANCES)
    .filter((name) =>
      /^[\w:.\\-]+$/.test(name) && statIfExists(`${WITNESS_INSTANCES}/${name}`)?.isDirectory
    )
    .map((name) => ({
      unit: `bascule-witness@${name}.service`,
      isInstance: true,
      folder: `${WITNESS_INSTANCES}/${name}`,
      state: `/var/lib/bascule-witness/${name}`,
      runtime: `/run/bascule-witness/${name}`,
    }));
}

/** Runs a program, and returns its output. Throws a {@link CommandError} if it fails. */
export async function outputOf(...command: string[]): Promise<string> {
  const { outcome, stdout, stderr } = await runToEnd(command, TIMEOUT_MS);
  if (outcome === "succeeded") return stdout;
  const detail = outcome === "timed-out" ? "it did not finish" : stderr.trim().split("\n")[0];
  throw new CommandError(`"${command.join(" ")}" failed: ${detail}`);
}

/** The properties of a unit, or undefined if systemd cannot load it. */
export async function propertiesOf(unit: string): Promise<Record<string, string> | undefined> {
  if (!hasSystemd()) return undefined;
  const text = await outputOf("systemctl", "show", `--property=${PROPERTIES}`, "--", unit);
  const found = Object.fromEntries(text.split("\n").map((line) => line.split(/=(.*)/, 2)));
  return found.LoadState === "loaded" ? found : undefined;
}

/** Returns undefined if the unit is not installed. */
export async function inspectUnit(place: Place): Promise<AgentUnit | undefined> {
  const found = await propertiesOf(place.unit);
  if (found === undefined) return undefined;
  const { ActiveState, MainPID, ExecStart, Environment, FragmentPath, DropInPaths = "" } = found;
  const running = readTextOrEmpty(`/proc/${MainPID}/cmdline`).replaceAll("\0", " ");
  const option = (names: string) =>
    new RegExp(`[ ="](?:${names})[ =]([^ "]+)`).exec(` ${running} ${ExecStart} ${Environment}`)
      ?.[1];
  const state = option("--state-dir|BASCULE_PATHS_STATE");
  const runtime = option("--runtime-dir|BASCULE_PATHS_RUNTIME");
  const paths = { ...(state && { state }), ...(runtime && { runtime }) };
  const own = `${place.folder}/bascule.toml`;
  const file = place.isInstance ? own : option("-c|--config|BASCULE_CONFIG") ?? own;
  const { config } = loadConfig(file, paths);
  const node = config &&
    findLocalNode(config, { config: file, paths, node: option("--node|BASCULE_LOCAL_NODE") });
  const sources = [FragmentPath!, ...DropInPaths.split(" ")];
  const textOf = (isDropIn: boolean) =>
    sources.filter((it) => (basename(it) === DROP_IN) === isDropIn).map(readTextOrEmpty).join("\n");
  return {
    ...place,
    isActive: !["inactive", "failed"].includes(ActiveState!),
    hasDropIn: OWN_SETTING.test(textOf(true)),
    runsConfined: belongsToWitness(`/proc/${MainPID}`),
    config,
    isWitness: node?.witness === true,
    whyRoot: node?.witness
      ? whyUnfit(place, config!, textOf(false)) ?? whyRoot(config!, node)
      : null,
  };
}

function whyUnfit(place: Place, { file, paths }: Config, unitText: string): string | null {
  const setting = OWN_SETTING.exec(unitText)?.[1];
  if (setting !== undefined) return `has a unit that sets ${setting}=`;
  if (file !== `${place.folder}/bascule.toml`) return `has its configuration in ${file}`;
  for (const name of ["state", "runtime"] as const) {
    if (paths[name] !== place[name]) return `has its ${name} directory in ${paths[name]}`;
  }
  // The account would get the data that a former data node keeps there.
  const left = namesIn(place.state).find((name) => /\.(meta|store|img)$|^guests$/.test(name));
  return left === undefined ? null : `has ${left} from a data node in ${place.state}`;
}
