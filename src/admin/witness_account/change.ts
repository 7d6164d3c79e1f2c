/**
 * Moves a witness between root and its own account. The drop-in gives the files to the account at
 * every start, so this module only installs it, and takes the files back when it removes it.
 */
import { dirname } from "node:path";
import { statusIfRunning } from "../../api/client.ts";
import { errorMessage } from "../../base/errors.ts";
import { CommandError } from "../../base/exit.ts";
import {
  belongsToWitness,
  WITNESS_ACCOUNT,
  witnessIds,
} from "../../config/secrets/witness_account.ts";
import { ifExists, namesIn, readTextOrEmpty, tryRemove } from "../../os/best_effort.ts";
import { createFolderOf, syncFolderOf, writeFileAtomically } from "../../os/disk/durable_file.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { pause } from "../../os/process/timers.ts";
import { forgetRunningConfig } from "../../revisions/running_config.ts";
import { Survey } from "../../status/health/survey.ts";
import type { StatusDocument } from "../../status/types.ts";
import { type AgentUnit, DROP_IN, instancePlaces, outputOf, propertiesOf } from "./units.ts";

const TEMPLATE = "bascule-witness@.service";
const MASK = '# "bascule confine" has left this witness with root.\n';
/** The wait for the other nodes after a restart. */
const REJOIN = { polls: 150, intervalMs: 200 } as const;

const dropInOf = (unit: string) => `/etc/systemd/system/${unit}.d/${DROP_IN}`;

/** Whether `bascule.service` has the drop-in. Unlike an inspection, this does not ask systemd. */
export function hasOwnDropIn(): boolean {
  return statIfExists(dropInOf("bascule.service")) !== undefined;
}

/** Whether the unit should run under the account. An unreadable configuration changes nothing. */
export function isConfinable({ config, hasDropIn, isWitness, whyRoot }: AgentUnit): boolean {
  return config === undefined ? hasDropIn : isWitness && whyRoot === null;
}

/** Whether both the unit and its running agent have this account. */
export function hasAccount(unit: AgentUnit, isConfined: boolean): boolean {
  return unit.hasDropIn === isConfined && (!unit.isActive || unit.runsConfined === isConfined);
}

/** The reason why the agent should not be restarted now, as a clause, or null. */
export async function whyNotNow({ runtime, config }: AgentUnit): Promise<string | null> {
  const status = await statusIfRunning(runtime);
  if (status === null) return null;
  const need = peersOf(status) > 0 ? whyVoteIsNeeded(status) : null;
  if (need !== null) return `${need}, so the cluster depends on the witness's vote`;
  const { running, pushed } = status.config ?? {};
  const isEdited = running && config && ![running, pushed].includes(config.hash);
  return isEdited ? "its configuration file has a change that has not been applied" : null;
}

/** Why the other nodes may lack a majority without this one, as a clause, or null. */
export function whyVoteIsNeeded(status: StatusDocument): string | null {
  const survey = new Survey(status);
  const peers = status.nodes.filter(({ name }) => name !== status.node);
  const absent = peers.find(({ name }) => !survey.isSteady(name));
  if (absent) return `${absent.name} is ${absent.stopping ? "shutting down" : absent.state}`;
  for (const one of peers) {
    const other = peers.find(({ name, links }) =>
      name !== one.name &&
      links.slice(0, one.links.length).every((_, at) => survey.isLinkDown(at, one.name, name))
    );
    if (other) return `${one.name} and ${other.name} do not reach each other`;
  }
  return null;
}

/**
 * Starts or restarts the witness under the account. If that fails, it starts the witness as root, and
 * throws a {@link CommandError}.
 */
export async function confine(unit: AgentUnit): Promise<void> {
  await createAccount();
  if (unit.isInstance) ifExists(() => Deno.removeSync(dropInOf(unit.unit)));
  else write(dropInOf(unit.unit), await dropInText());
  try {
    if (!await restart(unit)) throw new Error("It did not reach the other nodes again");
  } catch (error) {
    await giveBack({ ...unit, isActive: true });
    throw new CommandError(
      `${unit.unit} did not work under the account ${WITNESS_ACCOUNT}, and runs as root. For the ` +
        `reason, run "journalctl -u ${unit.unit}". ${errorMessage(error)}`,
    );
  }
}

/** Returns the unit and its files to root. A running agent is restarted. */
export async function giveBack(unit: AgentUnit): Promise<void> {
  const change = async () => {
    // No process of the account may be left while root takes its files.
    await outputOf("systemctl", "stop", unit.unit);
    // The stored configuration contains commands, and the account could have written it.
    await forgetRunningConfig(unit.state);
    await takeFiles(unit);
    if (unit.isInstance) write(dropInOf(unit.unit), MASK);
    else remove(dropInOf(unit.unit));
  };
  await restart(unit, change, unit.isActive);
}

/**
 * Updates the installed drop-ins, and installs that of the template on a machine that has instances.
 * Existing instances are masked first, because each must be tried before it depends on the account.
 */
export async function installDropIns(): Promise<void> {
  const text = await dropInText();
  const isInstalled = (unit: string) => statIfExists(dropInOf(unit)) !== undefined;
  const units = ["bascule.service", TEMPLATE].filter(isInstalled);
  const instances = instancePlaces();
  const isNew = instances.length > 0 && !units.includes(TEMPLATE);
  if (isNew && await propertiesOf(TEMPLATE.replace("@", "@any"))) {
    await createAccount();
    for (const { unit } of instances) write(dropInOf(unit), MASK);
    units.push(TEMPLATE);
  }
  const outdated = units.filter((unit) => readTextOrEmpty(dropInOf(unit)) !== text);
  for (const unit of outdated) write(dropInOf(unit), text);
  if (outdated.length > 0) await outputOf("systemctl", "daemon-reload");
}

/** Removes the drop-in of the template. All instances must have been given back. */
export async function removeTemplateDropIn(): Promise<void> {
  for (const unit of [TEMPLATE, ...instancePlaces().map((it) => it.unit)]) remove(dropInOf(unit));
  await outputOf("systemctl", "daemon-reload");
}

/** Returns whether the agent has rejoined its cluster. The agent is started even if `change` fails. */
async function restart(unit: AgentUnit, change = async () => {}, starts = true): Promise<boolean> {
  const peers = async () => peersOf(await statusIfRunning(unit.runtime));
  const before = await peers();
  try {
    await change();
  } finally {
    await outputOf("systemctl", "daemon-reload");
    if (starts) await outputOf("systemctl", "restart", unit.unit);
  }
  for (let left = REJOIN.polls; starts && left > 0; left--) {
    if (await peers() >= before) return true;
    await pause(REJOIN.intervalMs);
  }
  return false;
}

function peersOf(status: StatusDocument | null): number {
  return status?.nodes.filter(({ name, state }) => name !== status.node && state !== "offline")
    .length ?? 0;
}

async function takeFiles({ folder, state, runtime }: AgentUnit): Promise<void> {
  for (const path of [state, runtime].filter(belongsToWitness)) {
    await outputOf("chown", "-RP", "0:0", `${path}/`);
  }
  // The backups of replaced files have their owner and group too.
  const ids = witnessIds();
  for (const path of [folder, ...namesIn(folder).map((name) => `${folder}/${name}`)]) {
    const info = statIfExists(path);
    if (ids && (info?.uid === ids.uid || info?.gid === ids.gid)) Deno.chownSync(path, 0, 0);
  }
}

async function createAccount(): Promise<void> {
  if (witnessIds() !== undefined) return;
  const entry = `u ${WITNESS_ACCOUNT} - "bascule witness" /nonexistent`;
  await outputOf("systemd-sysusers", "--inline", entry);
  if (witnessIds() !== undefined) return;
  throw new CommandError(`${WITNESS_ACCOUNT} is not a local account. Add it to /etc/passwd`);
}

async function dropInText(): Promise<string> {
  return (await import("../../../config/bascule-witness@.service.d/witness-account.conf", {
    with: { type: "text" },
  })).default;
}

function write(path: string, text: string): void {
  createFolderOf(path);
  writeFileAtomically(path, new TextEncoder().encode(text));
  Deno.chmodSync(path, 0o644);
}

function remove(path: string): void {
  if (statIfExists(path) === undefined) return;
  Deno.removeSync(path);
  syncFolderOf(path);
  // This fails if the administrator has other drop-ins.
  tryRemove(dirname(path));
}
