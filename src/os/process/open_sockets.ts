/** Finds the sockets that processes have open. */
import { isRunning, type ProcessIdentity } from "./process.ts";
import { inSlices } from "./turns.ts";

/** The inode numbers of their sockets. A process that exits meanwhile has none. */
export async function socketInodesOf(processes: readonly ProcessIdentity[]): Promise<Set<number>> {
  const inodes = new Set<number>();
  for (const process of processes) {
    const [directory, found] = [`/proc/${process.pid}/fd`, [] as number[]];
    const descriptors = await Array.fromAsync(Deno.readDir(directory)).catch(() => []);
    await inSlices(descriptors, ({ name }) => {
      const inode = /^socket:\[(\d+)\]$/.exec(targetOf(`${directory}/${name}`))?.[1];
      if (inode !== undefined) found.push(Number(inode));
    });
    // Otherwise the pid may have belonged to another process.
    if (isRunning(process)) { for (const inode of found) inodes.add(inode); }
  }
  return inodes;
}

function targetOf(link: string): string {
  try {
    return Deno.readLinkSync(link);
  } catch {
    return ""; // The descriptor has been closed.
  }
}
