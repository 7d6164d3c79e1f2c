/** Tests how the agent treats a process of the status port that misbehaves. Scripts take its place. */
import assert from "node:assert/strict";
import type { StatusDocument } from "../../src/status/types.ts";
import { PATIENCE } from "../../src/status/web/port_process.ts";
import { StatusPort } from "../../src/status/web/port.ts";
import { DOCUMENT, exchangeOf } from "./fixtures.ts";

const STATUS = { listen: "127.0.0.1:1", host: "127.0.0.1", port: 1, allow: [], names: [] };
const say = (message: object) => `echo '${JSON.stringify(message)}'\n`;
const LOADED = say({ type: "loaded" });
const LISTENING = say({ type: "listening", isRoot: false });
const ASK = say({ type: "ask" });

/** Runs a script until the agent logs its failure. Returns the events and the number of snapshots. */
async function untilFailure(
  script: string,
  document: StatusDocument = DOCUMENT,
  patience = PATIENCE,
) {
  const seen = { notes: [] as string[], snapshots: 0 };
  const failed = Promise.withResolvers<void>();
  const streams = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
  const command = new Deno.Command("sh", { args: ["-c", script], detached: true, ...streams });
  const port = new StatusPort(
    {
      status: () => (seen.snapshots++, document),
      exchange: exchangeOf([]),
      note: (level, _rule, text) => {
        seen.notes.push(text);
        if (level === "error") failed.resolve();
      },
    },
    () => Promise.resolve(command.spawn()),
    patience,
  );
  port.follow({ status: STATUS, nodes: [], volumes: [] });
  await failed.promise;
  await port.close();
  return seen;
}

Deno.test("status port: a process that sends an invalid message is killed", async () => {
  for (
    const script of [
      "echo text\n",
      "echo null\n",
      say({ type: "note", level: "error", text: "forged" }),
      say({ type: "refused", from: "a sentence of its own" }),
      say({ type: "unbound", reason: "x".repeat(5000) }),
    ]
  ) {
    const { notes } = await untilFailure(`${script}exec sleep 600`);
    assert.deepEqual(notes, [
      "The status port failed and will be restarted in 0.25 s: its process sent an invalid message",
    ]);
  }
});

Deno.test("status port: a process that floods the agent is killed", async () => {
  for (const script of [`yes '{"type":"ask"}'`, "cat /dev/zero", "yes >&2"]) {
    const { notes } = await untilFailure(`exec ${script}`);
    assert.match(notes.join("\n"), /^[^\n]*its process wrote too much output$/);
  }
});

Deno.test("status port: a process that hangs before or after it has loaded is killed", async () => {
  const cases = [["", { loading: 50 }], [LOADED + LISTENING, { running: 50 }]] as const;
  for (const [script, limit] of cases) {
    const { notes } = await untilFailure(`${script}exec sleep 600`, DOCUMENT, {
      ...PATIENCE,
      ...limit,
    });
    assert.match(notes.at(-1)!, /restarted in 0\.25 s: its process has not responded for 0\.05 s$/);
  }
});

Deno.test("status port: repeated messages of the process are logged once", async () => {
  const refused = say({ type: "refused", from: "192.0.2.7" });
  const late = say({ type: "unbound", reason: "forged" });
  const { notes } = await untilFailure(
    `${(LOADED + LISTENING + late + refused).repeat(20)}read settings; echo why >&2; exit 3`,
  );
  assert.equal(notes.length, 3, notes.join("\n"));
  assert.equal(notes.filter((note) => /is listening on|from 192\.0\.2\.7,/.test(note)).length, 2);
  assert.match(notes[2]!, /its process exited with code 3: why$/);
});

// Breaks when snapshots are queued, so that a process could fill the agent's memory.
Deno.test("status port: a process that does not read gets only one snapshot", async () => {
  const large = { ...DOCUMENT, cluster: "x".repeat(2 << 20) };
  const { snapshots } = await untilFailure(`${ASK}sleep 0.15\n`.repeat(4), large);
  assert.equal(snapshots, 1);
});

Deno.test("status port: a process gets at most ten snapshots per second", async () => {
  const began = performance.now();
  const reader = "exec 3<&0; cat <&3 >/dev/null 2>&1 &\n";
  const { snapshots } = await untilFailure(reader + `${ASK}sleep 0.01\n`.repeat(30));
  assert.ok(snapshots >= 1 && snapshots <= 2 + (performance.now() - began) / 100, `${snapshots}`);
});
