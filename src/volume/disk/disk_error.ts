/** What the errors of a disk mean to who has to mend it; numbers as in errno(3). */

const MEANINGS: Readonly<Record<number, string>> = {
  1: "it may not be written to: the device is read-only, or the file immutable",
  5: "I/O error: look at the kernel's log, the disk may be dying",
  6: "the device is gone",
  12: "the kernel has no memory left for it",
  19: "the device is gone",
  22: 'it refuses such requests: its blocks may be too large for io = "direct", write "buffered"',
  27: "the file cannot grow: its file system, or a limit, allows no larger one",
  28: "no space is left: make room on its file system or thin pool",
  30: "it is read-only now: the kernel's log says why",
  52: "another machine has reserved it",
  61: "a block cannot be read: the disk may be dying",
  67: "the way to it is cut: look at cables and paths",
  74: "its file system is damaged: check that",
  84: "data were damaged on the way to it: look at the kernel's log",
  95: "it cannot do that: look at the kernel's log",
  110: "it hangs: look at the kernel's log",
  116: "its server does not know the file any more",
  117: "its file system is damaged: check that",
  121: "the disk refused it: look at the kernel's log",
  122: "the quota of its file system is used up",
};

const RARE = "an error that is rare for a disk: look at the kernel's log";

/** The meaning of an error number, with the mend where there is one: `no space is left: … (errno 28)`. */
export function diskErrorText(errno: number): string {
  return `${MEANINGS[errno] ?? RARE} (errno ${errno})`;
}
