/** Explains the error numbers of a disk (see errno(3)) to the administrator. */

const MEANINGS: Readonly<Record<number, string>> = {
  1: "writing is not permitted, because the device is read-only or the file is immutable",
  5: "I/O error. The disk may be failing; check the kernel log",
  6: "the device no longer exists",
  12: "the kernel is out of memory",
  19: "the device no longer exists",
  22: 'the disk rejected the request. If its sectors are too large for io = "direct", set io = ' +
    '"buffered"',
  27: "the file has reached the size limit of its file system or of the process",
  28: "no space is left. Free some space on the file system or in the thin pool",
  30: "the disk has become read-only. Check the kernel log",
  52: "another machine has reserved the disk",
  61: "a block is unreadable. The disk may be failing",
  67: "the connection to the disk is lost. Check the cables and storage paths",
  74: "the underlying file system is damaged. Run a file system check on it",
  84: "data was corrupted in transit to or from the disk. Check the kernel log",
  95: "the disk does not support the operation. Check the kernel log",
  110: "the disk is not responding. Check the kernel log",
  116: "stale file handle: the file server no longer recognizes the file",
  117: "the underlying file system is damaged. Run a file system check on it",
  121: "the disk reported a remote I/O error. Check the kernel log",
  122: "the disk quota of the file system is exceeded",
};

const RARE = "unexpected disk error. Check the kernel log";

/** Describes an error number and its fix, if there is one: `no space is left. … (errno 28)`. */
export function diskErrorText(errno: number): string {
  return `${MEANINGS[errno] ?? RARE} (errno ${errno})`;
}
