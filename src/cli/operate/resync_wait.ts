/** Waits for resyncs before a command stops anything, and shows their progress. */
import { askStatus } from "../../api/client.ts";
import { waitFor } from "../../api/wait.ts";
import { CommandError } from "../../base/exit.ts";
import { Survey } from "../../status/health/survey.ts";
import type { Lag } from "../../status/lagging_replicas.ts";
import { formatProgress } from "../../status/progress.ts";
import type { StatusDocument } from "../../status/types.ts";
import { printError } from "../base/output.ts";

/** The intervals at which the agent is polled and the progress is shown, in milliseconds. */
const [POLL, REPORT] = [200, 5000];
/** Milliseconds that a resync may stand still before the command gives up. */
const STALL_LIMIT = 60_000;

/** Returns when `awaited` finds no replica. `skip` is the option with which the command does not wait. */
export async function awaitResync(
  directory: string,
  awaited: (status: StatusDocument) => readonly Lag[],
  skip: string,
): Promise<void> {
  let [progress, progressAt, reportAt] = ["", 0, 0];
  await waitFor(POLL, async (waited) => {
    const status = await askStatus(directory);
    const lags = awaited(status);
    const [lag] = lags;
    if (lag === undefined) return true;
    if (waited >= reportAt) {
      for (const each of lags) printError(progressLine(status, each));
      reportAt = waited + REPORT;
    }
    // A witness knows the progress only from the findings, which can lack it.
    const survey = new Survey(status);
    const done = lags.flatMap(({ volume }) => survey.reports("resync-running", volume))
      .map(({ values = [] }) => values.join(""));
    const isUnknown = done.length > 0 && done.every((bytes) => bytes === "");
    if (isUnknown || done.join() !== progress) [progress, progressAt] = [done.join(), waited];
    if (waited - progressAt < STALL_LIMIT) return undefined;
    throw new CommandError(
      `nothing was changed, because the resync of volume ${lag.volume} to ${lag.node} has made no ` +
        `progress for ${STALL_LIMIT / 1000} s. Run "bascule status" on ${lag.node} for the ` +
        `reason, or repeat the command with ${skip}`,
    );
  });
}

function progressLine({ volumes }: StatusDocument, { volume, node }: Lag): string {
  const { resync } = volumes.find(({ name }) => name === volume)?.peers.find((it) => it.resync) ??
    {};
  const bar = resync === undefined ? "" : `: ${formatProgress(resync)}`;
  return `Waiting for the resync of volume ${volume} to ${node}${bar}`;
}
