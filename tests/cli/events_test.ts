import assert from "node:assert/strict";
import { Journal, PAGE } from "../../src/status/journal.ts";
import { note, withApi, withDirectory } from "../status/fixtures.ts";
import { bascule } from "./program.ts";

/** Extracts N from each event text of the form "no N". */
function numbers(out: string): number[] {
  return [...out.matchAll(/no (\d+)/g)].map(([, number]) => Number(number));
}

withApi(
  "events shows the newest entries, and filters them by level and group",
  async ({ dir, journal }) => {
    // Breaks when the filter searches only the newest page of entries.
    journal.append({ ...note("no 0", "error"), group: "mail" });
    for (let i = 1; i <= PAGE + 100; i++) {
      journal.append(note(`no ${i}`, i === 7 ? "warning" : "info"));
    }
    const at = ["--runtime-dir", dir];
    const [code, out, err] = await bascule("events", "--last", "3", ...at);
    assert.deepEqual([code, numbers(out), err], [0, [PAGE + 98, PAGE + 99, PAGE + 100], ""]);
    assert.match(out, /^\d{4}-\d\d-\d\d [\d:.]{12} info +node1 take +web: no 1098 \[epoch=4, /);
    assert.deepEqual(numbers((await bascule("events", "--level", "warning", ...at))[1]), [0, 7]);
    assert.deepEqual(numbers((await bascule("events", "mail", ...at))[1]), [0]);
    const [, json] = await bascule("events", "--json", "--last", "1", ...at);
    assert.equal(JSON.parse(json).id, PAGE + 101);
    assert.deepEqual(await bascule("events", "mial", ...at), [
      1,
      "",
      "the event log has no entries of level info or above for group mial\n",
    ]);
  },
);

withApi("events --all cannot be combined with --with", async ({ dir }) => {
  const at = ["--all", "--runtime-dir", dir];
  assert.equal((await bascule("events", "--with", "-", ...at))[0], 2);
});

withDirectory("events reads the stored event log if no agent is running", async (dir) => {
  const at = ["--runtime-dir", dir, "--state-dir", `${dir}/state`];
  const [none, , why] = await bascule("events", ...at);
  assert.deepEqual([none, why], [
    1,
    `no agent is listening on ${dir}/agent.sock. Start the agent with "systemctl start bascule" or "bascule run"\n`,
  ]);
  const journal = Journal.open(`${dir}/state`, { node: "a" });
  for (let i = 0; i < 30; i++) journal.append(note(`no ${i}`));
  await journal.close();
  const [code, out, err] = await bascule("events", "--last", "2", ...at);
  assert.deepEqual([code, numbers(out)], [0, [28, 29]]);
  assert.match(err, /^no agent is listening .*\nShowing the event log stored in .*\/state:\n$/);
});

withApi("events --with merges the logs of several nodes by time", async ({ dir, journal }) => {
  // Breaks when the output does not show which node observed an event first.
  const line = (second: number, rest: object) =>
    JSON.stringify({ id: second, time: `2020-01-01T00:00:0${second}.000Z`, rule: "r", ...rest });
  const file = `${dir}/other.jsonl`;
  const about = { level: "info", known: {} };
  await Deno.writeTextFile(
    file,
    [
      line(1, { ...about, node: "node2", text: "no 1" }),
      line(2, { ...about, node: "node1", by: "node2", text: "no 2" }),
    ].join("\n"),
  );
  journal.append(note("no 3"));
  const at = ["--runtime-dir", dir];
  const [code, out, err] = await bascule("events", "--with", file, "--last", "3", ...at);
  assert.deepEqual([code, numbers(out), err], [0, [1, 2, 3], ""]);
  assert.match(out, /node1 .*no 2 \(seen by node2\)/);
  await Deno.writeTextFile(file, "nothing\n");
  const [wrong, , why] = await bascule("events", "--with", file, ...at);
  assert.deepEqual([wrong, why], [
    1,
    `${file} contains no events. It must be the output of "bascule events --json"\n`,
  ]);
});
