import assert from "node:assert/strict";
import { endLogging, logText, setUpLogging, writeEventToLog } from "../../src/status/logging.ts";
import { note } from "./fixtures.ts";

function logged(level: "debug" | "info" | undefined, body: () => void): string[] {
  const lines: string[] = [];
  setUpLogging({
    node: "node1",
    write: (line) => void lines.push(line),
    ...(level !== undefined && { level }),
  });
  try {
    body();
  } finally {
    endLogging();
  }
  return lines;
}

Deno.test("an event is logged as one line with its time, level, node, rule, group and text", () => {
  const lines = logged(undefined, () => {
    writeEventToLog(note("took it from node2"));
    writeEventToLog({
      level: "error",
      rule: "peer-dead",
      node: "witness",
      text: "silent",
      known: {},
    });
    writeEventToLog(note("tick", "debug"));
  });
  const time = String.raw`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}`;
  assert.equal(lines.length, 2);
  assert.match(
    lines[0]!,
    new RegExp(`${time} info    node1 take +web: took it from node2\n$`),
  );
  assert.match(lines[1]!, new RegExp(`${time} error   witness peer-dead +silent\n$`));
});

Deno.test("logged text has its control characters removed and its braces preserved", () => {
  const lines = logged("debug", () => {
    logText("debug", "a\nb\x1b[31mc {text} \r\x9b");
  });
  assert.equal(lines.length, 1);
  assert.match(lines[0]!, /output +a b \[31mc \{text\} {1,2}\n$/);
});

Deno.test("nothing is logged after endLogging", () => {
  const lines = logged(undefined, () => {});
  writeEventToLog(note("late"));
  assert.deepEqual(lines, []);
});
