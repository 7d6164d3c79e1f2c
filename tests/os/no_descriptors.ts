/** Starts a flush on an epoll engine while all descriptors are in use, and prints what happens. */
import { printLine } from "../../src/cli/base/output.ts";
import { openDisk } from "../../src/os/disk/files.ts";
import { createEpollEngine } from "../../src/os/io/epoll_engine.ts";
import { closeQuietly, libc } from "../../src/os/libc.ts";

const F_DUPFD = 0;
const path = Deno.makeTempFileSync();
const [fd, engine] = [openDisk(path), createEpollEngine()];
Deno.removeSync(path);
const copies: number[] = [];
for (let copy; (copy = libc.fcntl(fd, F_DUPFD, 0)) >= 0;) copies.push(copy);
const print = (_tag: number, result: number) => printLine(`${result}`);
engine.flush(fd, 1);
if (engine.wait(10, print) === 0) printLine("waiting");
copies.forEach(closeQuietly);
while (engine.pending > 0) engine.wait(1000, print);
engine.destroy(1000, print);
