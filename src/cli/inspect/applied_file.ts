/** `bascule check --applied`, with which a reload of the service reports an edit that it has not applied. */
import { askAgent } from "../../api/client.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { APPLY_ADVICE } from "../../config/changes/change_text.ts";
import type { ConfigSelection } from "../../config/selection.ts";
import type { ConfigStatus } from "../../status/types.ts";
import { printLine } from "../base/output.ts";

/** Fails unless the local agent runs the configuration that is in its file. */
export async function checkApplied(options: ConfigSelection): Promise<number> {
  const status = await askAgent(runtimeDirectory(options), "GET", "/v1/config") as ConfigStatus;
  const reason = whyUnapplied(status);
  if (reason !== null) {
    throw new CommandError(`${options.config} is not applied, ${reason}`, EXIT.degraded);
  }
  printLine(`${options.config} is applied`);
  return EXIT.done;
}

function whyUnapplied({ problem, file, pushed, waitsFor }: ConfigStatus): string | null {
  if (problem !== null) return `because it is invalid. Correct this error: ${problem}`;
  if (file === null) return null;
  if (file !== pushed) return `because it has not been pushed. ${APPLY_ADVICE}`;
  return waitsFor
    ? `because the push is waiting for ${waitsFor}`
    : 'because the change requires a restart of the agent. Run "bascule status" for the steps';
}
