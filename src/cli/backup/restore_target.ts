/** Opens what a restore writes to: a file, a block device or the volume. */
import { type Image, readFrom, writeTo } from "../../backup/image.ts";
import { snapshotSocket } from "../../config/sections/snapshots.ts";
import { NbdConnection } from "../../demo/nbd_connection.ts";
import { RESTORE_MARK } from "../../snapshot/names.ts";
import { CommandError } from "../base/exit.ts";
import { servedHere, storeOf, type Subject, tell } from "../snapshot/inventory.ts";

/** The agent serves one request of each connection at a time, and accepts 16 connections. */
const CONNECTIONS = 8;

/** An open destination. */
export type Target = Image & { flush(): Promise<void>; close(): Promise<void> };

/** Opens an existing file or device. */
export async function openFile(path: string): Promise<Target> {
  const file = await Deno.open(path, { read: true, write: true });
  return {
    read: (offset, length) => Promise.try(() => readFrom(file, offset, length)),
    write: (offset, data) => Promise.try(() => writeTo(file, offset, data)),
    flush: () => file.sync(),
    close: () => Promise.resolve(file.close()),
  };
}

/** Marks a volume for the restore of this backup. */
export async function markVolume(subject: Subject, id: number): Promise<void> {
  // An agent of version 0.2.0 reports no `sets`, and refuses a command with unknown fields.
  const { sets } = await storeOf(subject);
  await tell(subject, "restore", String(id), sets ? { exclusive: true } : {});
}

/** Opens a volume that has been marked for the restore of this backup. */
export async function openMarkedVolume(subject: Subject, id: number): Promise<Target> {
  const { config, node, volume: { name, export: { path } } } = subject;
  const socket = snapshotSocket(config.paths.runtime, name);
  const attempts = await Promise.allSettled(
    Array.from(
      { length: CONNECTIONS },
      () => NbdConnection.open(socket, `${name}@${RESTORE_MARK}${id}`),
    ),
  );
  const all = attempts.flatMap((each) => each.status === "fulfilled" ? [each.value] : []);
  if (all.length > 0) {
    let turn = 0;
    return {
      read: (offset, length) => all[turn++ % all.length]!.read(offset, length),
      write: (offset, data) => all[turn++ % all.length]!.write(offset, data),
      flush: () => all[0]!.flush(),
      close: async () => void await Promise.all(all.map((each) => each.close())),
    };
  }
  // An agent of an earlier version has no such export, and accepts the writes of any client.
  if (path) return await NbdConnection.open(path, name);
  const { device } = await servedHere(subject);
  if (device !== undefined) return await openFile(device);
  throw new CommandError(
    `the agent on ${node} does not accept the restore on ${socket}. Run "bascule restart" on ` +
      `${node}, and repeat the restore`,
  );
}
