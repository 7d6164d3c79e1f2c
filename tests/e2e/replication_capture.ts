/** Captures the replication network, to find out whether an observer can read what a client writes. */
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import type { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import type { Cluster } from "./cluster.ts";

const BLOCK = 4096;
/** The number of writes in one capture. They use the first blocks of the volume. */
export const CAPTURED_WRITES = 20;

/** Writes records through `client`, and counts those that the packets of beta show. It needs tcpdump. */
export async function readableWrites(cluster: Cluster, client: NbdConnection): Promise<number> {
  const file = `${cluster.network.directory}/replication-${crypto.randomUUID()}.pcap`;
  const options = ["-Z", "root", "-U", "-B", "16384", "-i", "any", "-w", file];
  const [program = "", ...args] = cluster.network.on("beta", ["tcpdump", ...options, "tcp"]);
  const tcpdump = new Deno.Command(program, { args, stdin: "null", stderr: "null" }).spawn();
  const captured = () => Deno.readFile(file).catch(() => new Uint8Array(0));
  const write = async (block: number, record: string) => {
    await client.write(block * BLOCK, Buffer.alloc(BLOCK, record));
    await client.flush();
  };
  /** Each packet in the file has its time, and they are in order. */
  const catchUp = () => {
    const now = Date.now();
    return cluster.until("tcpdump records the replication", async () => {
      await write(CAPTURED_WRITES, "padding");
      return timeOfLastPacket(await captured()) > now + 1;
    });
  };
  try {
    await catchUp();
    const records = Array.from({ length: CAPTURED_WRITES }, () => randomBytes(16).toHex());
    for (const [block, record] of records.entries()) await write(block, record);
    await catchUp();
    const packets = Buffer.from(await captured());
    return records.filter((record) => packets.includes(record)).length;
  } finally {
    tcpdump.kill("SIGKILL");
    await tcpdump.status;
  }
}

/** Reads a little-endian file in the format of pcap-savefile(5), and returns milliseconds, or 0. */
function timeOfLastPacket(capture: Uint8Array): number {
  const view = new DataView(capture.buffer, capture.byteOffset, capture.length);
  let time = 0;
  for (let at = 24; at + 16 <= capture.length; at += 16 + view.getUint32(at + 8, true)) {
    time = view.getUint32(at, true) * 1000 + view.getUint32(at + 4, true) / 1000;
  }
  return time;
}
