/**
 * Examines a file that another process has open. A link such as /proc/PID/fd/3 can lead to a
 * different file at each access, so all facts come from one O_PATH descriptor (open(2)). That
 * descriptor does not open the file, and so breaks no lease and releases no lock.
 */
import { cString } from "../libc.ts";
import { readKernelFile } from "./kernel_file.ts";

const O_PATH = 0o10000000;
const O_CLOEXEC = 0o2000000;
const O_ACCMODE = 3;

/** Both calls can wait for a file system. */
const { symbols: background } = Deno.dlopen("libc.so.6", {
  open: { parameters: ["buffer", "i32"], result: "i32", nonblocking: true },
  close: { parameters: ["i32"], result: "i32", nonblocking: true },
});

/** The kernel's record of a descriptor (proc_pid_fdinfo(5)), which describes one moment. */
export interface DescriptorInfo {
  /** The id of the mount through which the file was opened. */
  readonly mountId: string;
  /** Undefined before Linux 5.14. */
  readonly inode: string | undefined;
  readonly isWritable: boolean;
}

/** A file that cannot be replaced by another while it is held. It keeps its mount busy. */
export interface HeldFile extends Omit<DescriptorInfo, "isWritable">, AsyncDisposable {
  /** The path of the file, followed by " (deleted)" if it has none any more. */
  readonly path: string;
  /** Unlike the other members, this needs an answer from the file system. */
  stat(): Promise<Deno.FileInfo>;
}

/** Holds the file to which a link in /proc leads. Returns null if the link does not exist. */
export async function holdFile(link: string): Promise<HeldFile | null> {
  const fd = await background.open(cString(link), O_PATH | O_CLOEXEC);
  if (fd < 0) return null;
  const [own, close] = [`/proc/self/fd/${fd}`, async () => void await background.close(fd)];
  try {
    const { mountId, inode } = parseInfo(readKernelFile(`/proc/self/fdinfo/${fd}`) ?? "");
    const path = Deno.readLinkSync(own);
    return { mountId, inode, path, stat: () => Deno.stat(own), [Symbol.asyncDispose]: close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Describes the descriptor /proc/PID/fd/N. Rejects if it has been closed. */
export async function descriptorInfo(link: string): Promise<DescriptorInfo> {
  return parseInfo(await Deno.readTextFile(link.replace("/fd/", "/fdinfo/")));
}

function parseInfo(text: string): DescriptorInfo {
  const field = (name: string) => new RegExp(`^${name}:\\t(\\d+)$`, "m").exec(text)?.[1];
  return {
    mountId: field("mnt_id") ?? "",
    inode: field("ino"),
    isWritable: (parseInt(field("flags") ?? "0", 8) & O_ACCMODE) !== 0,
  };
}
