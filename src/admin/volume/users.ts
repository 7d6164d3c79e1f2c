/** Keeps the group that uses a shared volume stopped while a command works on the volume's device. */
import { askAgent, askStatus } from "../../api/client.ts";
import { waitFor } from "../../api/wait.ts";
import { writtenName } from "../../config/constraints/instances.ts";
import { primaryGroupName, usersOf } from "../../config/constraints/shared.ts";
import type { Config } from "../../config/types.ts";
import { isStoppedByOperator } from "../../status/health/survey.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { CommandError } from "../../base/exit.ts";
import type { Terminal } from "../../base/terminal.ts";

/** The polling interval and the timeout, in milliseconds. */
const INTERVAL = 500;
const TIMEOUT_MS = 300_000;
/** On other nodes, a start that is about to fail looks like a running group for at most this long. */
const FAILS_WITHIN = 15_000;

/**
 * Runs `work` while no node can attach the volume, and then starts what it has stopped. A group that
 * has failed must be stopped too, because it could be retried in the middle of the work.
 *
 * @throws {CommandError} if the group is running on any node, or does not start again
 */
export async function withUsersStopped(
  config: Config,
  volume: string,
  terminal: Terminal,
  work: () => Promise<void>,
): Promise<void> {
  const { users, status } = await whenNotRunning(config, volume, terminal);
  const sendCommand = (type: string, group: string) =>
    askAgent(config.paths.runtime, "POST", "/v1/command", { type, group });
  const group = writtenName(users[0]?.name ?? primaryGroupName(volume));
  const wanted = users.filter((each) => !isStoppedByOperator(each));
  if (wanted.length > 0) {
    terminal.printError(
      `stopping group ${group}. If you interrupt this command, run "bascule start ${group}"`,
    );
  }
  let hasStarted = true;
  try {
    await sendCommand("stop", group);
    await work();
    if (users.some(hasFailed)) await sendCommand("cleanup", group);
  } finally {
    await Promise.all(
      wanted.map((each) =>
        sendCommand("start", each.name).catch((error) => {
          terminal.printError(error.message);
          hasStarted &&= isAbsent(status, each);
        })
      ),
    );
  }
  if (hasStarted) return;
  throw new CommandError(
    `the work on volume ${volume} is complete, but group ${group} has not started again. Run ` +
      '"bascule health" for the reason',
  );
}

/** Whether all nodes of a group are offline or in standby mode, so that it can only start later. */
function isAbsent({ nodes }: StatusDocument, { candidates = [] }: GroupStatus): boolean {
  return !candidates.some(({ node }) =>
    nodes.some(({ name, state }) => name === node && state === "online")
  );
}

function hasFailed({ failed = {} }: GroupStatus): boolean {
  return Object.keys(failed).length > 0;
}

/** Waits until the volume has a Primary and every start that is in progress has failed. */
async function whenNotRunning(
  { groups, paths }: Config,
  volume: string,
  terminal: Terminal,
): Promise<{ users: GroupStatus[]; status: StatusDocument }> {
  const names = usersOf(groups, volume).map(({ name }) => name);
  let [idle, lastReported] = [0, ""];
  return await waitFor(INTERVAL, async (waited) => {
    const status = await askStatus(paths.runtime);
    const users = status.groups.filter(({ name }) => names.includes(name));
    const running = users.find(({ state, owner, failed }) =>
      state === "running" && !failed?.[owner ?? ""]
    );
    if (running === undefined) idle = waited;
    else if (running.owner === status.node || waited - idle > FAILS_WITHIN) {
      throw new CommandError(
        `nothing was done to volume ${volume}, because ${running.name} is running. Run ` +
          `"bascule stop ${writtenName(running.name)}" first`,
      );
    }
    const pending = running ??
      status.groups.find(({ name, owner }) =>
        name === primaryGroupName(volume) && owner === null
      ) ??
      users.find((each) =>
        !hasFailed(each) && !isStoppedByOperator(each) && !isAbsent(status, each)
      );
    if (pending === undefined) return { users, status };
    const reason = `${pending.name} is ${pending.state}${
      pending.reason ? ` (${pending.reason})` : ""
    }`;
    if (waited > TIMEOUT_MS) {
      throw new CommandError(
        `volume ${volume} did not become available within ${TIMEOUT_MS / 1000} s: ${reason}`,
      );
    }
    if (reason !== lastReported) {
      terminal.printError(`waiting for volume ${volume}: ${lastReported = reason}`);
    }
    return undefined;
  });
}
