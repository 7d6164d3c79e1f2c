import assert from "node:assert/strict";
import fc from "../property.ts";
import { closeDisk, openDisk } from "../../src/os/disk/files.ts";
import { socketPair } from "../../src/os/net/sockets.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { ENGINES, Harness, openDescriptors } from "./harness.ts";

const SIZE = 200_000;

const KINDS = [
  "send",
  "sendTwo",
  "sendFile",
  "recv",
  "recvExact",
  "recvTwo",
  "poll",
  "disk",
  "cancel",
  "close",
  "wait",
] as const;
/**
 * A step consists of an operation, the index of a socket, and a number from which lengths are
 * derived.
 */
const step = fc.tuple(
  fc.constantFrom(...KINDS),
  fc.nat(7),
  fc.integer({ min: 1, max: SIZE }),
);

for (const [name, create] of ENGINES) {
  Deno.test(`${name}: each tag is reported once under random operations, cancels and closes`, async () => {
    const path = Deno.makeTempFileSync();
    const disk = openDisk(path);
    // The runtime keeps some descriptors after it has started its first Worker.
    const first = new Harness(create());
    first.do((tag) => first.engine.flush(disk, tag));
    first.end();
    const before = openDescriptors() - 1;
    try {
      const property = fc.property(
        fc.array(step, { maxLength: 80 }),
        fc.constantFrom(2, 8, 64),
        (steps, entries) => {
          const h = new Harness(create(entries));
          const sockets: number[] = [];
          try {
            const slab = h.slab(SIZE * 2);
            const { engine } = h;
            for (const [what, which, amount] of steps) {
              while (sockets.length < 8) sockets.push(...socketPair());
              const fd = sockets[which]!;
              if (what === "send") {
                h.start((tag) => engine.send(fd, slab, 0, amount, tag));
              } else if (what === "sendTwo") {
                h.start((tag) => engine.sendTwo(fd, slab, 0, amount % 99, slab, 0, amount, tag));
              } else if (what === "sendFile") {
                h.start((tag) => engine.sendFile(fd, slab, 0, 9, disk, which * 4096, amount, tag));
              } else if (what === "recv") {
                h.start((tag) => engine.recv(fd, slab, SIZE, amount, tag));
              } else if (what === "recvExact") {
                h.start((tag) => engine.recvTwo(fd, slab, SIZE, amount, slab, 0, 0, tag));
              } else if (what === "recvTwo") {
                h.start((tag) => engine.recvTwo(fd, slab, SIZE, amount, slab, 0, 28, tag));
              } else if (what === "poll") {
                h.start((tag) => engine.pollIn(fd, tag));
              } else if (what === "disk") {
                h.start((tag) => engine.write(disk, slab, 0, amount, which * 4096, false, tag));
                h.start((tag) => engine.read(disk, slab, SIZE, amount, amount, tag));
              } else if (what === "cancel") {
                engine.cancel(fd);
              } else if (what === "close") {
                sockets.splice(which, 1);
                engine.close(fd);
              } else {
                engine.wait(0, h.onDone);
              }
            }
          } finally {
            for (const fd of sockets) h.engine.close(fd);
            h.end();
          }
        },
      );
      fc.assert(property, { numRuns: 60 });
    } finally {
      closeDisk(disk);
      Deno.removeSync(path);
    }
    // The threads of the epoll engine close the runtime's descriptors a little later.
    for (let tries = 0; openDescriptors() > before; tries++) {
      assert.ok(tries < 1000, "descriptors left open");
      await sleep(20);
    }
  });
}
