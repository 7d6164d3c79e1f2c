/** `bascule volume verify --wait`: follows a verification to its end, and prints its result. */
import { askStatus } from "../../api/client.ts";
import { waitFor } from "../../api/wait.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { formatProgress, foundBy } from "../../status/progress.ts";
import type { VolumeStatus } from "../../status/types.ts";
import { printError, printLine } from "../base/output.ts";

/** The intervals at which the agent is polled and the progress is shown, in milliseconds. */
const [POLL, REPORT] = [200, 5000];
/**
 * Milliseconds for which the status may show neither progress nor a result. That is normal while the
 * last checksums are flushed, and during a reconnection.
 */
const PATIENCE = 15_000;

/** The status of a volume, if the agent has it. */
export async function statusOf(directory: string, name: string): Promise<VolumeStatus | undefined> {
  return (await askStatus(directory)).volumes.find((each) => each.name === name);
}

/** Judges the successive states of a volume whose verification has just been started. */
export class VerifyWatch {
  #activeAt = 0;

  /** @param before the state before the start, whose result belongs to an earlier verification */
  constructor(private readonly name: string, private readonly before: VolumeStatus | undefined) {}

  /** Returns the exit code once there is a result. Throws if none is to be expected. */
  judge(volume: VolumeStatus | undefined, waited: number): number | undefined {
    if (volume?.role === "Primary") {
      const { peers, verified, differs, integrity } = volume;
      if (peers.some(({ verify }) => verify)) this.#activeAt = waited;
      else if (verified && verified.at !== this.before?.verified?.at) {
        const { lost = [], disputed = [], mismatched = [] } = integrity ?? {};
        const listed = lost.length + disputed.length + mismatched.length;
        const isDamaged = differs || listed > 0 || verified.unread ||
          verified.differing > 0 && !verified.repaired;
        return isDamaged ? EXIT.failed : EXIT.done;
      }
      if (waited - this.#activeAt < PATIENCE) return undefined;
    }
    throw new CommandError(
      `volume ${this.name}: the verification has stopped without a result. Unless it was ` +
        'cancelled, it resumes when both replicas are in sync. Check "bascule status"',
    );
  }
}

/** Returns the exit code, which is 1 if damage remains. */
export function awaitVerify(
  directory: string,
  name: string,
  before: VolumeStatus | undefined,
): Promise<number> {
  const watch = new VerifyWatch(name, before);
  let reportAt = REPORT;
  return waitFor(POLL, async (waited) => {
    const volume = await statusOf(directory, name);
    const code = watch.judge(volume, waited);
    const progress = volume?.peers[0]?.verify;
    if (progress && waited >= reportAt) {
      printError(`Verifying volume ${name}: ${formatProgress(progress)}`);
      reportAt = waited + REPORT;
    }
    if (code === undefined) return undefined;
    printLine(`volume ${name}: verification finished: ${foundBy(volume!)}`);
    if (code !== EXIT.done) printLine(`Damage remains. "bascule volume repair ${name}" lists it.`);
    return code;
  });
}
