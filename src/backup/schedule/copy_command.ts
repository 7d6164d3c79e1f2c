/** Runs one scheduled `backup run` or `offsite run`, and ends it if it hangs. */
import { withoutVolume } from "../../base/phrases.ts";
import type { Config } from "../../config/types.ts";
import { afterRunning } from "../../os/process/running_time.ts";
import { systemPath } from "../../resource/process/busybox.ts";
import { locateProgram } from "../../resource/process/program.ts";
import { runCommand } from "../../resource/process/child.ts";
import type { CopyKind } from "../../snapshot/names.ts";
import { formatDuration } from "../../base/format.ts";
import { selfCommand } from "../../os/process/self.ts";
import { BY_AGENT, VERIFYING } from "./backup_record.ts";

/** A verification shows no progress, and may take this many milliseconds. */
const VERIFY_TIMEOUT_MS = 86_400_000;

/** One attempt. */
export interface CopyOrder {
  readonly config: Config;
  readonly node: string;
  readonly volume: string;
  readonly kind: CopyKind;
  /** Another subcommand than `run`, with its arguments. */
  readonly words?: readonly string[];
  /** The command counts as hung after this many milliseconds without a line of output. */
  readonly patience: number;
}

/** How an attempt has ended. */
export interface CopyResult {
  readonly code: number | "hung";
  /** The result or the error, for people. */
  readonly text: string;
}

/** Never rejects, and does not wait for a hung command that the kernel cannot kill yet. */
export async function runCopy(order: CopyOrder, signal: AbortSignal): Promise<CopyResult> {
  const { config, config: { file, paths }, node, volume, kind, patience } = order;
  const { words = ["run", volume, "--if-due"] } = order;
  const places = ["--config", file, "--state-dir", paths.state, "--runtime-dir", paths.runtime];
  const nice = await locateProgram("nice", systemPath()).then((path) => [path], () => []);
  const [hung, over] = [Promise.withResolvers<CopyResult>(), new AbortController()];
  const watch = (limit: number) =>
    afterRunning(limit, () => {
      hung.resolve({ code: "hung", text: `there was no progress for ${formatDuration(limit)}` });
    });
  let stopWatching = watch(patience);
  let [results, error] = [[] as string[], ""];
  const ended = runCommand({
    command: [...nice, ...selfCommand(), kind, ...words, "--node", node, ...places],
    title: `the ${kind} command`,
    environment: { [BY_AGENT]: "1" },
    input: JSON.stringify(config, (_, value) => value === Infinity ? Number.MAX_VALUE : value),
    onLine: (whole, from) => {
      const line = withoutVolume(volume, whole);
      if (from === "stdout") results = [...results, line];
      else error = line;
      stopWatching();
      if (over.signal.aborted) return;
      stopWatching = watch(line.endsWith(VERIFYING) ? patience + VERIFY_TIMEOUT_MS : patience);
    },
  }, AbortSignal.any([signal, over.signal])).then(
    ({ code, text }) => ({
      code,
      text: code === 0 ? results.join("; ") : code === 1 && error || text,
    }),
    ({ message }: Error) => ({ code: -1, text: message }),
  );
  const result = await Promise.race([ended, hung.promise]);
  stopWatching();
  over.abort();
  return result;
}
