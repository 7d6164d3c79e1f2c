/**
 * Watches the groups that `standby` has moved until they serve. The start of a service can succeed
 * although it exits a second later, as with a unit of `Type=simple` and a wrong settings file. The
 * agent has answered by then, so the command itself takes the standby mode back.
 */
import {
  awaitsReference,
  canConfirm,
  failureOn,
  hasServed,
} from "../../admin/drill/confirmation.ts";
import { askAgent, askStatus } from "../../api/client.ts";
import { waitFor } from "../../api/wait.ts";
import { CommandError } from "../../base/exit.ts";
import { groupsThatNeed } from "../../status/health/command_forecast.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";

const POLL_MS = 200;
/** A service that needs longer than this is slow, but has not failed. In milliseconds. */
const WATCH_MS = 45_000;
const RETURN_MS = 120_000;

/** The result of one look at the cluster. */
export interface Sight {
  /** A moved group that has failed, and that only the emptied node can run. */
  readonly stranded: GroupStatus | undefined;
  readonly isSettled: boolean;
  readonly warnings: readonly string[];
}

/** Judges the groups that were running on `node` in the status `before`. */
export function sightOf(before: StatusDocument, now: StatusDocument, node: string): Sight {
  const moved = now.groups.flatMap((group) => {
    const old = before.groups.find(({ name }) => name === group.name);
    const wasRunning = old?.owner === node && old.state === "running";
    return wasRunning && group.instanceOf === undefined ? [{ group, old }] : [];
  });
  const { stopping = false, power } = now.nodes.find(({ name }) => name === node) ?? {};
  const mayReturn = !stopping && (power?.supply ?? "mains") === "mains" && !now.maintenance;
  const stranded = (mayReturn ? groupsThatNeed(now, node) : []).find(({ name, state }) =>
    state === "failed" && moved.some(({ group }) => group.name === name)
  );
  const warningOf = (group: GroupStatus) => failureOn(group, group.owner ?? "", true);
  const isSettled = moved.every(({ group, old }) => {
    if (group.owner === null) return group.why?.action !== "take" && group.why?.to === undefined;
    // The evidence of the old node may be only a moment away, if the group has just arrived there.
    const isObserved = awaitsReference(old) && old.endpoint?.state === "up";
    return !(isObserved || canConfirm(old, group.owner)) || hasServed(group, group.owner) ||
      group.state === "failed" || group.state === "running" && warningOf(group) !== null;
  });
  return { stranded, isSettled, warnings: moved.flatMap(({ group }) => warningOf(group) ?? []) };
}

/**
 * Returns the warnings about groups that run, but do not answer as before.
 *
 * @throws {CommandError} after the return of a group that has failed on its new node
 */
export async function watchMovedGroups(
  runtime: string,
  before: StatusDocument,
  node: string,
): Promise<readonly string[]> {
  const { stranded, warnings } = await waitFor(POLL_MS, async (waited) => {
    const sight = sightOf(before, await askStatus(runtime), node);
    return sight.stranded || sight.isSettled || waited >= WATCH_MS ? sight : undefined;
  });
  if (stranded === undefined) return warnings;
  await askAgent(runtime, "POST", "/v1/command", { type: "standby", node, on: false });
  const { name, failed = {} } = stranded;
  const outcome = await waitFor(POLL_MS, async (waited) => {
    const group = (await askStatus(runtime)).groups.find((each) => each.name === name);
    if (group?.state === "running") return `is running on ${group.owner}`;
    return waited >= RETURN_MS || group?.failed?.[node] ? "is not running" : undefined;
  });
  const causes = Object.entries(failed).map(([on, reason]) => `on ${on} (${reason})`);
  throw new CommandError(
    `group ${name} has failed ${causes.join(" and ")}. ${node} has therefore left standby mode. ` +
      `Group ${name} ${outcome}. Run "bascule health" for the remedy`,
  );
}
