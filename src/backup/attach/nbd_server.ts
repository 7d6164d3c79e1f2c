/** Exports an attached backup to NBD clients, including the kernel. */
import {
  BASIC_EXPORT,
  exportTable,
  MAX_PAYLOAD,
  NBD_CMD,
  NBD_ERROR,
  type NbdError,
  type NbdRequest,
  SerialSession,
} from "../../nbd/mod.ts";
import { writeAll } from "../../os/write_all.ts";
import type { BackupView } from "./view.ts";

const MAX_CLIENTS = 16;
const RECEIVE_BYTES = 256 << 10;
const EXPORT = {
  ...BASIC_EXPORT,
  name: "",
  description: "",
  readOnly: false,
  flush: true,
  multiConn: false,
  preferredBlock: 4096,
  maximumPayload: MAX_PAYLOAD,
  contexts: [],
} as const;

/** Serves the default export until the listener is closed, and then disconnects all clients. */
export async function serveNbd(listener: Deno.Listener, view: BackupView): Promise<void> {
  const clients = new Set<Deno.Conn>();
  const close = (client: Deno.Conn) => clients.delete(client) && client.close();
  for await (const client of listener) {
    if (clients.add(client).size > MAX_CLIENTS) close(client);
    // A broken connection concerns only its own client.
    else serveClient(client, view).catch(() => {}).finally(() => close(client));
  }
  clients.forEach(close);
}

async function serveClient(socket: Deno.Conn, view: BackupView): Promise<void> {
  const input = new Uint8Array(RECEIVE_BYTES);
  let data: Uint8Array = new Uint8Array();
  const session = new SerialSession(
    exportTable([{ ...EXPORT, size: view.size }]),
    (length) => data = new Uint8Array(length),
  );
  const perform = async ({ type, offset, length }: NbdRequest): Promise<NbdError> => {
    if (type === NBD_CMD.READ) data = await view.read(offset, length);
    if (type === NBD_CMD.WRITE) await view.write(offset, data);
    return NBD_ERROR.OK;
  };
  for (let step = session.next(); step !== "close"; step = session.next()) {
    if (step === "receive") {
      const count = await socket.read(input);
      if (count === null) return;
      session.received(input.subarray(0, count));
    } else if (step instanceof Uint8Array) {
      await writeAll(socket, step);
    } else {
      const error = await perform(step).catch(() => NBD_ERROR.EIO);
      const { header, dataBytes } = session.replyTo(step, error);
      session.send(header);
      if (dataBytes > 0) session.send(data);
    }
  }
}
