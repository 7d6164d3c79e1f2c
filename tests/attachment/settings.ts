/** Values that the tests of both ends of an attachment use. */
import type { AttachmentSettings } from "../../src/attachment/types.ts";
import type { RelayRequest } from "../../src/attachment/backlog.ts";
import { RequestKind } from "../../src/volume/types.ts";
import type { Ticket } from "../../src/protocol/shared.ts";

/** The settings for a deadtime of 1 s. */
export const SETTINGS: AttachmentSettings = {
  volume: "data",
  node: "a",
  pingInterval: 200,
  unresponsiveAfter: 2000,
  redialAfter: 2000,
  attachTimeout: 10_000,
};

/** Returns a group's ticket for an epoch. For simplicity, the record's version equals the epoch. */
export function ticketOf(group: string, epoch: number): Ticket {
  return { group, epoch, incarnation: 1, version: epoch };
}

/** A client's read of the first sector. */
export const READ: RelayRequest = {
  id: 1,
  kind: RequestKind.Read,
  offset: 0,
  length: 512,
  fua: false,
  buffer: 0,
};
