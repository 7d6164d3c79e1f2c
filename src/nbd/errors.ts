/**
 * The error codes of replies. The protocol allows only eight ("Error values" in the specification),
 * so system errors are mapped to the closest one.
 */
import { NBD_CMD_FLAG } from "./constants.ts";

/** Error values of replies; numerically equal to Linux errno. */
export const NBD_ERROR = {
  OK: 0,
  EPERM: 1,
  EIO: 5,
  ENOMEM: 12,
  EINVAL: 22,
  ENOSPC: 28,
  EOVERFLOW: 75,
  ENOTSUP: 95,
  ESHUTDOWN: 108,
} as const;

/** One of the values of {@link NBD_ERROR}. */
export type NbdError = typeof NBD_ERROR[keyof typeof NBD_ERROR];

/** Linux error numbers that the protocol lacks and that are mapped to other codes. */
const EACCES = 13;
const EFBIG = 27;
const EROFS = 30;
const EDQUOT = 122;

/**
 * Maps a positive Linux errno, or 0 for success, to an NBD error code. The request's flags are
 * needed because EOVERFLOW is valid only for a read with DF, and ENOTSUP only with FAST_ZERO. An
 * error without an equivalent, such as ENODEV or ETIMEDOUT, is a device failure and becomes EIO.
 * ESHUTDOWN is never sent (see `NbdSession.shutdown`).
 */
export function nbdError(errno: number, commandFlags = 0): NbdError {
  switch (errno) {
    case 0:
      return NBD_ERROR.OK;
    case NBD_ERROR.EPERM:
    case EACCES:
    case EROFS:
      return NBD_ERROR.EPERM;
    case NBD_ERROR.ENOMEM:
      return NBD_ERROR.ENOMEM;
    case NBD_ERROR.EINVAL:
      return NBD_ERROR.EINVAL;
    case NBD_ERROR.ENOSPC:
    case EDQUOT:
    case EFBIG:
      return NBD_ERROR.ENOSPC;
    case NBD_ERROR.EOVERFLOW:
      return (commandFlags & NBD_CMD_FLAG.DF) !== 0 ? NBD_ERROR.EOVERFLOW : NBD_ERROR.EINVAL;
    case NBD_ERROR.ENOTSUP:
      return (commandFlags & NBD_CMD_FLAG.FAST_ZERO) !== 0 ? NBD_ERROR.ENOTSUP : NBD_ERROR.EINVAL;
    default:
      return NBD_ERROR.EIO;
  }
}

const NO_MESSAGE = new Uint8Array(0);

/** The human-readable messages, encoded in advance and indexed by error code. */
const MESSAGES: readonly (Uint8Array | undefined)[] = Object.entries({
  EPERM: "the export is read-only",
  EIO: "the volume has been frozen for too long, or its disk failed",
  ENOSPC: "the range extends beyond the end of the volume",
  EOVERFLOW: "the request is longer than the maximum payload",
  ENOTSUP: "fast zeroing is not supported by this volume",
}).reduce<Uint8Array[]>((words, [name, text]) => {
  words[NBD_ERROR[name as keyof typeof NBD_ERROR]] = new TextEncoder().encode(text);
  return words;
}, []);

/** The length of the longest error message, in bytes. */
export const MAX_ERROR_MESSAGE_BYTES = MESSAGES.reduce(
  (most, words) => Math.max(most, words?.length ?? 0),
  0,
);

/** Returns the UTF-8 message for an error chunk, which may be empty. */
export function nbdErrorMessage(error: NbdError): Uint8Array {
  return MESSAGES[error] ?? NO_MESSAGE;
}

const NAMES = new Map<number, string>(
  Object.entries(NBD_ERROR).map(([name, value]) => [value, name]),
);

/** Returns a name such as `EIO`. Unknown codes are treated as EINVAL, as the protocol requires. */
export function nbdErrorName(error: number): string {
  return NAMES.get(error) ?? "EINVAL";
}
