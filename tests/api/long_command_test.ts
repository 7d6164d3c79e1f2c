/** Commands that outlast the agent's ordinary time limit, which is 200 ms here. */
import assert from "node:assert/strict";
import { askAgent } from "../../src/api/client.ts";
import { awaitCommand, isStillRunning } from "../../src/api/long_command.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { withApi } from "../status/fixtures.ts";

const MOVE = { type: "move", group: "web" } as const;
const never = () => new Promise<null>(() => {});

withApi(
  "a move is awaited for as long as it takes, and is sent only once",
  async ({ dir, commands }) => {
    const lines: string[] = [];
    await assert.rejects(awaitCommand(dir, MOVE, (line) => lines.push(line), 50), /failed late/);
    assert.deepEqual(commands, [MOVE]);
    assert.match(lines[0]!, /still in progress/);
  },
  () => sleep(600).then(() => "failed late"),
);

withApi("other commands, and other clients, keep the time limit", async ({ dir }) => {
  await assert.rejects(awaitCommand(dir, { type: "cleanup", group: "web" }), isStillRunning);
  await assert.rejects(askAgent(dir, "POST", "/v1/command", MOVE), isStillRunning);
}, never);

withApi(
  "an unfinished move does not keep the agent from exiting",
  async ({ dir, api, commands }) => {
    const refused = assert.rejects(awaitCommand(dir, MOVE), isStillRunning);
    while (commands.length === 0) await sleep(10);
    await api.close();
    await refused;
  },
  never,
);

withApi("the wait ends if the agent no longer answers queries", async ({ dir, api, commands }) => {
  const ended = assert.rejects(awaitCommand(dir, MOVE, undefined, 50), /no agent is listening/);
  while (commands.length === 0) await sleep(10);
  await Deno.remove(api.path);
  await ended;
}, never);
