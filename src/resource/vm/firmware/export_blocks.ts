/** Reads and writes a volume through its Unix socket. */
import { NbdConnection } from "../../../nbd_client/nbd_connection.ts";
import type { Blocks } from "./store.ts";

/** Connects to an export. Aborting the signal closes the connection and fails the open request. */
export async function openExport(path: string, name: string, signal: AbortSignal): Promise<Blocks> {
  const fail = ({ message }: Error) => {
    throw new Error(`cannot access volume ${name}: ${message}`);
  };
  const connection = await NbdConnection.open(path, name, { signal }).catch(fail);
  return {
    async read(offset, length) {
      const data = new Uint8Array(length);
      await connection.read(offset, length, data).catch(fail);
      return data;
    },
    write: (offset, data) =>
      connection.write(offset, data).then(() => connection.flush()).catch(fail),
    [Symbol.dispose]: () => void connection.disconnect().catch(() => {}),
  };
}
