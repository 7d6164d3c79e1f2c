/** `bascule events --all` in a real cluster that has no status port and one wrong clock. */
import assert from "node:assert/strict";
import { request } from "../../../src/api/client.ts";
import { COPIES_FILE } from "../../../src/status/timeline/stored_copies.ts";
import type { MergedEvent, MergedLog } from "../../../src/status/timeline/types.ts";
import { withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

const AN_HOUR_AHEAD = [
  "env",
  "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1",
  "FAKETIME=+1h",
  "FAKETIME_DONT_FAKE_MONOTONIC=1",
];

async function allEvents(node: Node): Promise<{ events: MergedEvent[]; notes: string }> {
  const { code, stdout, stderr } = await node.bascule("events", "--all", "--json", "--last", "999");
  assert.equal(code, 0, stderr);
  return { events: stdout.trimEnd().split("\n").map((line) => JSON.parse(line)), notes: stderr };
}

/** Asks the agent directly, which is much cheaper than starting the command in a loop. */
function held({ directory }: Node): Promise<MergedLog> {
  return request(`${directory}/run`, "GET", "/v1/events/all") as Promise<MergedLog>;
}

/** Lists the starts and releases of the group, with their nodes, in the order of the merged log. */
function story(events: readonly MergedEvent[]): string[] {
  return events.filter(({ rule }) => rule === "running" || rule === "released")
    .map(({ rule, node }) => `${rule} ${node}`);
}

e2eTest(
  "events --all orders the events of all nodes, and keeps those of a node that has died",
  ["faketime"],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      alpha.enter = [...alpha.enter, ...AN_HOUR_AHEAD];
      await cluster.start();
      await must(alpha.command("move", "web", "beta"));
      await cluster.waitForOwner(beta);
      const expected = ["running alpha", "released alpha", "running beta"];
      await cluster.until("the witness has the events of both nodes", async () => {
        const { events, sources } = await held(witness);
        return story(events).length === expected.length &&
          sources.every(({ state }) => state === "current");
      });
      const before = await allEvents(witness);
      assert.deepEqual(story(before.events), expected);
      assert.match(
        before.notes,
        /^Note: The clock of alpha is 1 h 00 min ahead of .* witness\.$/m,
      );
      const { time, loggedTime } = before.events.find(({ rule }) => rule === "released")!;
      assert.equal(Math.round((Date.parse(loggedTime!) - Date.parse(time)) / 60_000), 60);

      await alpha.powerCut();
      const missing = /Events of alpha after .* may be missing, because witness has no contact/;
      await cluster.until("the witness has lost alpha", async () =>
        (await held(witness)).sources.some(({ state }) => state === "unreachable"));
      assert.match((await allEvents(witness)).notes, missing);
      assert.equal(await witness.stop(), 0);
      assert.equal(Deno.statSync(`${witness.state}/${COPIES_FILE}`).mode! & 0o777, 0o600);
      const stored = await allEvents(witness);
      assert.match(stored.notes, /Showing the events stored in /);
      assert.deepEqual(story(stored.events), expected);

      witness.start();
      await cluster.until("the witness has restarted", async () =>
        await witness.status() !== null);
      const restarted = await allEvents(witness);
      assert.deepEqual(story(restarted.events), expected);
      assert.match(restarted.notes, missing);
      assert.doesNotMatch(cluster.nodes.map(({ log }) => log).join(), /frames-refused|exchanging/);
    }),
);
