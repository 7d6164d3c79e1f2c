/** Notices that the executable of the running agent has been replaced, as by an unfinished upgrade. */
import { Buffer } from "node:buffer";
import { stampOfInfo } from "../../os/disk/file_stamp.ts";
import { runningMs } from "../../os/process/running_time.ts";

const INTERVAL_MS = 2000;
const CHUNK_BYTES = 256 * 1024;

/** Reads in the background, because the disk may hang. */
export class ProgramWatch {
  /** Whether a restart would run another program. A copy with the same content does not count. */
  isReplaced = false;
  #stamp = "";
  #dueAt = 0;

  /** @param running stays readable after the file at `installed` has been replaced */
  constructor(private readonly installed: string, private readonly running = "/proc/self/exe") {}

  /** Looks again if that is due. */
  async observe(now = runningMs()): Promise<void> {
    if (now < this.#dueAt) return;
    this.#dueAt = Infinity;
    try {
      const stamp = stampOfInfo(await Deno.stat(this.installed));
      if (stamp !== this.#stamp) this.isReplaced = await differ(this.installed, this.running);
      this.#stamp = stamp;
    } catch {
      // The inspection reports an executable that is missing.
      [this.isReplaced, this.#stamp] = [false, ""];
    }
    this.#dueAt = now + INTERVAL_MS;
  }
}

async function differ(onePath: string, otherPath: string): Promise<boolean> {
  const [one, other] = [await Deno.stat(onePath), await Deno.stat(otherPath)];
  if (one.dev === other.dev && one.ino === other.ino) return false;
  if (one.size !== other.size) return true;
  using left = await Deno.open(onePath);
  using right = await Deno.open(otherPath);
  const [leftBytes, rightBytes] = [Buffer.alloc(CHUNK_BYTES), Buffer.alloc(CHUNK_BYTES)];
  while (await left.read(leftBytes) !== null) {
    await right.read(rightBytes);
    if (!leftBytes.equals(rightBytes)) return true;
  }
  return false;
}
