/**
 * Stores for how long this voter must refuse takes after a restart, because the next agent process
 * may have a shorter deadtime than a window that is still open.
 */
import { statePath } from "../../base/state_entries.ts";
import { HOLD } from "../../cluster/queries.ts";
import { replaceFile } from "../../os/disk/durable_file.ts";
import { replaceUrgentFile } from "../../os/disk/urgent_file.ts";

/** The name of the file in the state directory. */
const FILE = "hold";

const encode = (length: number) => new TextEncoder().encode(`${length}\n`);

/** Returns the stored length in milliseconds, and raises it durably to at least `deadtime`. */
export function recoverHold(directory: string, deadtime: number): number {
  const stored = readHold(directory);
  if (stored < deadtime) replaceFile(directory, FILE, encode(deadtime)).close();
  return stored;
}

function readHold(directory: string): number {
  try {
    // Older versions write the file in place, so a crash may have left it empty.
    const length = Number(Deno.readTextFileSync(statePath(directory, FILE)));
    return Number.isSafeInteger(length) && length > 0 ? length : HOLD;
  } catch (error) {
    return error instanceof Deno.errors.NotFound ? 0 : HOLD;
  }
}

/** Replaces the stored length, and resolves to whether it is durable. Calls must not overlap. */
export async function storeHold(directory: string, length: number): Promise<boolean> {
  try {
    (await replaceUrgentFile(directory, FILE, encode(length))).close();
    return true;
  } catch {
    return false;
  }
}
