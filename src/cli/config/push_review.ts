/** Shows the warnings that a push introduces, and refuses the settings that need a decision. */
import { CommandError } from "../../base/exit.ts";
import { reviewChange } from "../../config/changes/review.ts";
import { parseConfig } from "../../config/parse.ts";
import { openText } from "../../config/selection.ts";
import type { Config } from "../../config/types.ts";
import { readRunningConfig } from "../../revisions/running_config.ts";
import type { Revision } from "../../revisions/revision.ts";
import { RevisionStore } from "../../revisions/store.ts";
import type { ConfigStatus } from "../../status/types.ts";
import { printError } from "../base/output.ts";

/** `agent` is absent if the local agent is not running. */
export async function reviewPush(
  config: Config,
  agent: ConfigStatus | undefined,
  allowsUnreplicated: boolean,
): Promise<void> {
  const next = openText(config.file);
  // A user who may use the agent's socket may still be unable to read the state directory.
  const revisions = await new RevisionStore(config.paths.state).list().catch(() => []);
  const previous = acceptedTexts(config, next, revisions, agent);
  const { refusals, warnings } = reviewChange({
    previous: previous.length > 0 ? previous : null,
    next,
    // The manual undoes a push by pushing the previous file.
    isRecovery: revisions.some(({ hash, isApplied }) => isApplied && hash === config.hash),
    allowsUnreplicated,
  });
  for (const text of warnings) printError(`warning: ${text}`);
  if (refusals.length === 0) return;
  throw new CommandError([
    "the configuration cannot be pushed, so nothing was changed:",
    ...refusals.map((text) => `  ${text}`),
    "An agent that restarts would use the file, so correct it on every node that has it",
  ].join("\n"));
}

function acceptedTexts(
  { file, paths }: Config,
  next: string,
  revisions: readonly Revision[],
  agent: ConfigStatus | undefined,
): string[] {
  const stored = readRunningConfig(paths.state)?.text;
  if (agent === undefined) {
    return [stored, revisions.find(({ isApplied }) => isApplied)?.text].flatMap((it) => it ?? []);
  }
  const texts = [stored ?? [], revisions.map(({ text }) => text), next].flat();
  return [agent.running, agent.pushed ?? []].flat().flatMap((hash) =>
    texts.find((text) => parseConfig(text, file, paths).config?.hash === hash) ?? []
  );
}
