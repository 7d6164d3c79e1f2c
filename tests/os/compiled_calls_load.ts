/**
 * Repeats disk and socket I/O until V8 has optimized it. The arguments are the engine's name and a
 * file.
 */
import { createEpollEngine } from "../../src/os/io/epoll_engine.ts";
import { createIoUringEngine } from "../../src/os/io/io_uring_engine.ts";
import { openDisk } from "../../src/os/disk/files.ts";
import { Slab } from "../../src/os/memory.ts";
import { socketPair } from "../../src/os/net/sockets.ts";

const ROUNDS = 20_000;
const [name, path] = Deno.args as [string, string];
const engine = name === "epoll" ? createEpollEngine() : createIoUringEngine();
const slab = Slab.allocate(16_384);
const fd = openDisk(path);
const [one, other] = socketPair();
let left = 0;
const done = () => {
  left--;
};
for (let round = 0; round < ROUNDS; round++) {
  engine.write(fd, slab, 0, 4096, 4096, false, 1);
  engine.read(fd, slab, 4096, 4096, 0, 2);
  engine.send(one, slab, 8192, 64, 3);
  engine.sendTwo(one, slab, 8192, 64, slab, 0, 64, 4);
  engine.recvTwo(other, slab, 12_288, 128, slab, 12_416, 64, 5);
  for (left = 5; left > 0;) engine.wait(1000, done);
}
engine.close(one);
engine.close(other);
engine.destroy(1000, () => {});
