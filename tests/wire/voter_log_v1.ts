/** Encodes a voter log of version 1, which the program reads but does not write. */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import type { VoterLogRecord } from "../../src/protocol/messages.ts";
import { appendRecord, writeLog } from "../../src/wire/voter_log.ts";

export function logOfVersion1(generation: number, records: readonly VoterLogRecord[]): Uint8Array {
  const fields = Buffer.from(writeLog(generation, records).bytes.subarray(0, 20));
  fields.writeUInt32BE(1, 4);
  const checksum = createHash("sha256").update(fields).digest().subarray(0, 16);
  const pieces: Uint8Array[] = [fields, checksum];
  let state = { generation, length: 0, checksum: checksum as Uint8Array };
  for (const record of records) {
    const appended = appendRecord(state, record);
    pieces.push(appended.bytes);
    state = appended.state;
  }
  return new Uint8Array(Buffer.concat(pieces));
}
