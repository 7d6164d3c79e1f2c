import assert from "node:assert/strict";
import { closeQuietly, cString, libc } from "../../src/os/libc.ts";
import { LogOutput } from "../../src/os/process/log_output.ts";
import { sleep } from "../../src/os/process/timers.ts";

const O_RDWR = 2;
const O_NONBLOCK = 0o4000;

/**
 * Provides a named pipe with a blocking descriptor for writing and a non-blocking read function.
 */
async function withPipe(
  body: (writer: number, read: () => string) => void | Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "bascule-log-" });
  const path = cString(`${directory}/pipe`);
  await new Deno.Command("mkfifo", { args: [`${directory}/pipe`] }).output();
  const writer = libc.open(path, O_RDWR, 0);
  const reader = libc.open(path, O_RDWR | O_NONBLOCK, 0);
  const buffer = new Uint8Array(1 << 20);
  try {
    await body(writer, () => {
      const count = libc.read(reader, buffer, buffer.length);
      return new TextDecoder().decode(buffer.subarray(0, Math.max(0, count)));
    });
  } finally {
    closeQuietly(writer);
    closeQuietly(reader);
    await Deno.remove(directory, { recursive: true });
  }
}

Deno.test("a line is written immediately if the pipe has room", () =>
  withPipe((writer, read) => {
    const output = new LogOutput(writer);
    output.write("one\n");
    assert.equal(read(), "one\n");
    output.close();
  }));

Deno.test("a stalled reader does not block logging, and later gets the count of dropped lines", () =>
  withPipe(async (writer, read) => {
    const output = new LogOutput(writer);
    const line = "x".repeat(9_999) + "\n";
    for (let i = 0; i < 100; i++) output.write(line);
    let text = "";
    while (!text.endsWith(")\n")) {
      text += read();
      await sleep(5);
    }
    output.close();
    const lines = text.trimEnd().split("\n");
    const last = lines.pop()!;
    const lost = Number(
      last.match(/^\((\d+) lines were dropped because the log was not being read\)$/)![1],
    );
    assert.ok(lost > 0);
    assert.equal(lines.length + lost, 100);
    assert.ok(lines.every((entry) => entry.length === 9_999));
  }));

Deno.test("close() waits only briefly for a stalled reader", () =>
  withPipe((writer) => {
    const output = new LogOutput(writer);
    for (let i = 0; i < 100; i++) output.write("x".repeat(4000) + "\n");
    const began = performance.now();
    output.close();
    assert.ok(performance.now() - began < 5000);
  }));
