/** Gives each witness of this machine the least privileged account that its configuration permits. */
import { errorMessage } from "../../base/errors.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Interactive } from "../../base/terminal.ts";
import { WITNESS_ACCOUNT } from "../../config/secrets/witness_account.ts";
import type { Config } from "../../config/types.ts";
import { hasSystemd } from "../../resource/systemd/systemctl.ts";
import {
  confine,
  giveBack,
  hasAccount,
  hasOwnDropIn,
  installDropIns,
  isConfinable,
  removeTemplateDropIn,
  whyNotNow,
} from "./change.ts";
import { type AgentUnit, inspectUnit, instancePlaces, ORDINARY } from "./units.ts";

/** The options of `bascule confine`. */
export interface ConfineOptions extends Interactive {
  readonly undo: boolean;
  readonly quiet: boolean;
}

/** Exits with code 1 if a unit could not be changed. The other units are changed nevertheless. */
export async function runConfine({ undo, quiet, terminal }: ConfineOptions): Promise<number> {
  if (Deno.uid() !== 0) throw new CommandError("Run this command as root");
  if (!hasSystemd()) throw new CommandError("Only systemd can confine a witness");
  if (!undo) await installDropIns();
  let [code, isFound]: [number, boolean] = [EXIT.done, false];
  for (const place of [ORDINARY, ...instancePlaces()]) {
    const unit = await inspectUnit(place);
    if (unit === undefined || !unit.isWitness && !unit.hasDropIn) continue;
    isFound = true;
    const isWanted = !undo && isConfinable(unit);
    try {
      if (!hasAccount(unit, isWanted)) await change(unit, isWanted, undo);
      else if (quiet) continue;
      terminal.printLine(resultOf(unit, isWanted));
    } catch (error) {
      terminal.printError(errorMessage(error));
      code = EXIT.failed;
    }
  }
  if (undo && code === EXIT.done) await removeTemplateDropIn();
  if (!isFound && !quiet) terminal.printLine(`No unit on ${Deno.hostname()} runs a witness`);
  return code;
}

async function change(unit: AgentUnit, isWanted: boolean, undo: boolean): Promise<void> {
  // Only a start shows that the witness works under the account.
  const obstacle = isWanted && !unit.isActive ? "it is not running" : await whyNotNow(unit);
  if (obstacle === null) return await (isWanted ? confine(unit) : giveBack(unit));
  throw new CommandError(
    `The account of ${unit.unit} was not changed, because ${obstacle}. ` +
      `Run "bascule confine${undo ? " --undo" : ""}" on ${Deno.hostname()} later`,
  );
}

function resultOf({ unit, whyRoot }: AgentUnit, isConfined: boolean): string {
  if (isConfined) return `${unit} runs under the account ${WITNESS_ACCOUNT}`;
  return `${unit} is not confined${whyRoot === null ? "" : `, because the witness ${whyRoot}`}`;
}

/**
 * Corrects the account of `bascule.service` for `bascule apply`, and returns whether that has started
 * the agent. A witness that does not start under the account continues as root, which
 * `check --host` reports.
 *
 * @param occasion With `start`, the agent is about to be started or stopped anyway. With `restart`, it is
 * about to be restarted in place. At the `end` of a run, a witness only gets back the privileges that it
 * needs, so that a machine on which the account does not work is not disturbed by every run.
 */
export async function followConfig(
  { nodes }: Config,
  node: string,
  occasion: "start" | "restart" | "end",
): Promise<boolean> {
  if (!hasOwnDropIn() && !nodes.some(({ name, witness }) => name === node && witness)) return false;
  const found = await inspectUnit(ORDINARY);
  if (found === undefined) return false;
  const unit = { ...found, isActive: found.isActive || occasion === "start" };
  const isWanted = isConfinable(found);
  if (isWanted && occasion !== "end") await installDropIns().catch(() => {});
  if (hasAccount(found, isWanted)) return false;
  // The run applies the file, so only an absent node is an obstacle.
  if (occasion !== "start" && await whyNotNow({ ...unit, config: undefined })) return false;
  if (!isWanted) return await giveBack(unit).then(() => unit.isActive);
  if (occasion === "end" || !unit.isActive) return false;
  return await confine(unit).then(() => true, () => false);
}

/** Returns the files to root when the machine leaves its cluster. The agent has been stopped. */
export async function releaseAccount(): Promise<void> {
  const unit = hasOwnDropIn() ? await inspectUnit(ORDINARY) : undefined;
  if (unit !== undefined) await giveBack(unit);
}
