/** Reads and writes a volume through its Unix socket, one request at a time. */
import { connect } from "node:net";
import { NbdClient, type NbdSubmission } from "../../../nbd/client.ts";
import { NBD_CMD } from "../../../nbd/constants.ts";
import type { Blocks } from "./store.ts";

/** Connects to an export. Aborting the signal closes the connection and fails the open request. */
export async function openExport(path: string, name: string, signal: AbortSignal): Promise<Blocks> {
  signal.throwIfAborted();
  let answer = Promise.withResolvers<void>();
  const end = Promise.withResolvers<never>();
  const fail = (why: string) => end.reject(new Error(`cannot access volume ${name}: ${why}`));
  const abort = () => fail(String(signal.reason));
  const socket = connect(path);
  const client = new NbdClient({ exportName: name }, {
    send: (bytes) => void socket.write(bytes),
    ready: () => answer.resolve(),
    done: ({ error, message }) => error ? fail(message || `NBD error ${error}`) : answer.resolve(),
    failed: fail,
  });
  socket.on("data", (bytes: Uint8Array) => client.consume(bytes));
  socket.on("error", ({ message }) => fail(message));
  socket.on("close", () => fail("the connection was closed"));
  signal.addEventListener("abort", abort);
  end.promise.catch(() => {
    signal.removeEventListener("abort", abort);
    socket.destroy();
  });
  const request = (submission: NbdSubmission) => {
    answer = Promise.withResolvers();
    client.submit(submission);
    return Promise.race([end.promise, answer.promise]);
  };
  await Promise.race([end.promise, answer.promise]);
  return {
    async read(offset, length) {
      const data = new Uint8Array(length);
      await request({ type: NBD_CMD.READ, offset, data });
      return data;
    },
    async write(offset, data) {
      await request({ type: NBD_CMD.WRITE, offset, data });
      await request({ type: NBD_CMD.FLUSH });
    },
    [Symbol.dispose]() {
      client.disconnect();
      socket.end();
    },
  };
}
