/** Runs a drill in the session of a node, which completes it even if the command is killed. */
import { CommandError, EXIT } from "../../../base/exit.ts";
import { formatSeconds } from "../../../base/format.ts";
import { Drill, type Move } from "../../drill/drill.ts";

/**
 * A drill that is refused is only reported, because it has found no fault.
 *
 * @throws {CommandError} with the cause, if the group does not work on one of its nodes
 */
export async function drillGroup(
  runtime: string,
  group: string,
  showProgress: (line: string) => void,
): Promise<void> {
  const errors: string[] = [];
  const printLine = (line: string) => {
    try {
      showProgress(line);
    } catch {
      // The command is gone, but the group must still return to its node.
    }
  };
  const printError = (line: string) => void errors.push(line);
  const drill = new Drill(runtime, group, undefined, { printLine, printError });
  drill.isImpatient = true;
  const { movedTo = null } = await drill.group();
  const route = await drill.prepare().catch((error) => {
    if (!(error instanceof CommandError)) throw error;
    printLine(error.message);
  });
  if (route === undefined) return;
  const moves: Move[] = [];
  if (await drill.run(route, movedTo, (made) => moves.push(...made)) === EXIT.done) {
    // After a failure, these times would omit the outage on the unfit node.
    for (const { to, groupDowntimeMs } of moves) {
      printLine(`The move to ${to} interrupted ${group} for ${formatSeconds(groupDowntimeMs, 2)}`);
    }
    return;
  }
  const { state, owner } = await drill.group();
  const place = owner === null ? "" : ` on ${owner}`;
  throw new CommandError(
    [
      `the drill of group ${group} has failed:`,
      ...errors,
      `The configuration stays applied, and ${group} is ${state}${place}. After the repair, run ` +
      `"bascule drill ${group}"`,
    ].join("\n"),
  );
}
