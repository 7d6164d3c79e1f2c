/** Simulates a voter's log after a restore from a backup, or after corruption. */
import type { VoterLogRecord } from "../../protocol/messages.ts";
import { appendRecord, readLog, writeLog } from "../../wire/voter_log.ts";

/** Returns the content of a backup that was taken after this fraction of the records. */
export function truncatedLog(records: readonly VoterLogRecord[], share: number): VoterLogRecord[] {
  return records.slice(0, Math.ceil(share * records.length));
}

/**
 * Encodes a fully acknowledged log, flips one bit at this fraction of its length, and returns the
 * records that recovery reads.
 */
export function corruptedLog(records: readonly VoterLogRecord[], share: number): VoterLogRecord[] {
  const { bytes: header, state: begun } = writeLog(1, []);
  const parts = [header];
  let state = begun;
  for (const record of records) {
    const appended = appendRecord(state, record);
    parts.push(appended.bytes);
    state = appended.state;
  }
  const log = new Uint8Array(state.length);
  let at = 0;
  for (const part of parts) {
    log.set(part, at);
    at += part.length;
  }
  log[Math.floor(share * log.length)]! ^= 0x10;
  const { outcome, records: read } = readLog(log, { generation: 1, length: log.length });
  return outcome === "lost" ? [] : [...read];
}
