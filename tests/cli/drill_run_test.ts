/**
 * Tests how a drill handles disturbances, with a fake agent and a two-node group without volumes.
 */
import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { RUNNING, withDirectory } from "../status/fixtures.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { serveApi, type StatusApi } from "../../src/api/api.ts";
import { Journal } from "../../src/status/journal.ts";
import type { GroupStatus, StatusDocument } from "../../src/status/types.ts";
import { unexplainedDowntime } from "../../src/admin/drill/phases.ts";
import type { Outage } from "../../src/status/phases/types.ts";
import { bascule, command } from "./program.ts";
import type { Span } from "../../src/protocol/outage_timing.ts";
import type { MergedLog } from "../../src/status/timeline/types.ts";

/** A fake agent that serves the API and tracks the location of one group. */
class Agent {
  readonly commands: OperatorCommand[] = [];
  owner = "a";
  movedTo: string | null = null;
  /** The phases that the agent reports for each move. An older version reports none. */
  spans: Span[] | undefined;
  /** Further keys of the group's status. */
  more = (): Partial<GroupStatus> => ({});
  #api: StatusApi | undefined;

  constructor(readonly dir: string, readonly journal: Journal) {}

  /** Performs a move. Returns null, or the reason for a refusal. */
  onMove = (to: string): string | null => {
    this.owner = this.movedTo = to;
    return null;
  };

  start(): void {
    this.#api = serveApi(this.dir, {
      status: () => this.#document(),
      config: () => RUNNING,
      journal: this.journal,
      allEvents: () => this.#events(),
      command: (asked: OperatorCommand) => {
        this.commands.push(asked);
        if (asked.type === "move") return Promise.resolve(this.onMove(asked.to ?? ""));
        if (asked.type === "unmove") this.movedTo = null;
        return Promise.resolve(null);
      },
    });
  }

  async stop(): Promise<void> {
    await this.#api?.close();
  }

  #events(): MergedLog {
    const [node, epoch, spans] = [this.owner, this.commands.length, this.spans ?? []];
    const from = { node: node === "a" ? "b" : "a", epoch: epoch - 1 };
    const timing = { from, to: { node, epoch }, spans };
    const move = { level: "info", rule: "switchover", group: "web", text: "", known: {} } as const;
    const events = [{ ...move, id: epoch, time: "any", node, timing }];
    return { node: "a", events, sources: [], cursor: "", full: true };
  }

  #document(): StatusDocument {
    return {
      cluster: "web",
      node: "a",
      quorum: { have: true, mode: "majority", votes: 3, expected: 3 },
      nodes: [],
      groups: [{
        name: "web",
        owner: this.owner,
        state: "running",
        ...(this.spans && { epoch: this.commands.length }),
        resources: [],
        movedTo: this.movedTo,
        candidates: ["a", "b"].map((node) => ({ node, against: null, reaches: 0, of: 0 })),
        ...this.more(),
      }],
      volumes: [],
    };
  }
}

type Run = (...args: string[]) => Promise<[code: number, out: string, err: string]>;

/** Registers a test that gets a fake agent and a function that runs a drill against it. */
function drills(name: string, body: (agent: Agent, drill: Run) => Promise<void>): void {
  withDirectory(name, async (dir) => {
    const journal = Journal.open(`${dir}/state`, { node: "a" });
    const agent = new Agent(dir, journal);
    agent.start();
    try {
      await body(
        agent,
        (...args) => bascule("drill", "web", "--yes", "--runtime-dir", dir, ...args),
      );
    } finally {
      await agent.stop();
      await journal.close();
    }
  });
}

drills("a drill does not undo another administrator's move", async (agent, drill) => {
  agent.onMove = () => {
    agent.owner = agent.movedTo = "c";
    return "web was moved to c since: that counts";
  };
  const [code, , err] = await drill();
  assert.equal(code, 1);
  assert.match(err, /Another administrator moved web to c during the drill\. .* in effect\n$/);
  assert.deepEqual(agent.commands.map(({ type }) => type), ["move"]);
});

drills(
  "a drill waits for a restarting agent, and then clears its move target",
  async (agent, drill) => {
    let restarted: Promise<void> | undefined;
    agent.onMove = (to) => {
      agent.owner = agent.movedTo = to;
      restarted = agent.stop().then(async () => {
        await sleep(1000);
        agent.start();
      });
      return "the agent ends";
    };
    const [code, out, err] = await drill();
    await restarted;
    assert.equal(code, 1);
    assert.match(out, /^a +b +[\d.]+ s/m);
    assert.match(
      err,
      /the move to b failed: the agent ends\nweb is running on b\. To move it back, run /,
    );
    assert.equal(agent.movedTo, null);
  },
);

// Breaks when a group stays on a node that does not serve its clients.
drills(
  "a drill brings the group back from a node that answers differently",
  async (agent, drill) => {
    const mismatch = {
      epoch: 1,
      found: "HTTP status 403",
      reference: "a",
      expected: "HTTP status 200",
    };
    agent.more = () => ({
      epoch: agent.commands.length,
      evidence: [{ node: "a" }, { node: "b", mismatch }],
    });
    agent.spans = [];
    const [code, , err] = await drill();
    assert.equal(code, 1);
    assert.match(
      err,
      /did not answer on b as it did on a\.\n {2}On b, the result was HTTP status 403/,
    );
    assert.deepEqual([agent.owner, agent.movedTo], ["a", null]);
  },
);

drills("a probe that notices no move is wrong, unless the move is short", async (agent, drill) => {
  const other = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const served = (async () => {
    for await (const connection of other) connection.close();
  })();
  try {
    const run = async () => {
      // Retry, because on a loaded machine a late response can look like downtime.
      for (let tries = 1;; tries++) {
        const [code, out, err] = await drill("--probe", `tcp://127.0.0.1:${other.addr.port}`);
        if (code !== 0 || out.includes("too short") || tries === 40) return { code, out, err };
      }
    };
    const short = [{ kind: "vote", ms: 20 }, { kind: "settle", ms: 100 }];
    const address = { kind: "start", subject: "ip:192.0.2.3/24", ms: 1 };
    for (agent.spans of [undefined, [...short, address]]) {
      const { code, out, err } = await run();
      assert.equal(code, 1);
      assert.match(err, /a different service\. Use an address that belongs to the group\n$/);
      assert.doesNotMatch(out, /The drill succeeded/);
    }
    agent.spans = [address, ...short];
    const { code, out } = await run();
    assert.equal(code, 0);
    assert.match(out, /too short to confirm that the probe reaches this group/);
  } finally {
    other.close();
    await served;
  }
});

drills("a drill reports that clients waited longer than the phases", async (agent, drill) => {
  let refusals = 0;
  await using service = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    () => new Response("", { status: refusals > 0 ? 503 : 200 }),
  );
  const move = agent.onMove;
  const starts: Promise<unknown>[] = [];
  agent.onMove = (to) => {
    refusals++;
    starts.push(sleep(1500).then(() => refusals--));
    return move(to);
  };
  agent.spans = [{ kind: "settle", subject: "process:app", ms: 100 }];
  const [code, out] = await drill("--probe", `http://127.0.0.1:${service.addr.port}`);
  await Promise.all(starts);
  assert.equal(code, 0);
  assert.match(
    out,
    /Clients waited [\d.]+ s longer than these phases\. Set a "health" command for process:app/,
  );
});

withDirectory("a drill clears its move target when its terminal is closed", async (dir) => {
  const journal = Journal.open(`${dir}/state`, { node: "a" });
  const agent = new Agent(dir, journal);
  agent.start();
  try {
    const drill = command("drill", "web", "--yes", "--runtime-dir", dir).spawn();
    const move = agent.onMove;
    agent.onMove = (to) => {
      drill.kill("SIGHUP");
      return move(to);
    };
    const { code } = await drill.output();
    assert.equal(code, 1);
    assert.deepEqual([agent.owner, agent.movedTo], ["b", null]);
  } finally {
    await agent.stop();
    await journal.close();
  }
});

drills(
  "a drill that has lost its terminal still returns a group that does not work",
  async (agent) => {
    const mismatch = {
      epoch: 1,
      found: "HTTP status 403",
      reference: "a",
      expected: "HTTP status 200",
    };
    let judgedAt = Infinity;
    agent.spans = [];
    agent.more = () => ({
      epoch: agent.commands.length,
      evidence: [{ node: "a" }, { node: "b", ...(Date.now() > judgedAt && { mismatch }) }],
    });
    const drill = command("drill", "web", "--yes", "--runtime-dir", agent.dir).spawn();
    const move = agent.onMove;
    agent.onMove = (to) => {
      drill.kill("SIGHUP");
      judgedAt = Math.min(judgedAt, Date.now() + 1000);
      return move(to);
    };
    assert.equal((await drill.output()).code, 1);
    assert.deepEqual([agent.owner, agent.movedTo], ["a", null]);
  },
);

Deno.test("a client downtime that far exceeds the phases is explained", () => {
  const outage = (...phases: object[]) => ({ totalMs: 270, phases }) as unknown as Outage;
  const unchecked = outage({ kind: "vote" }, { kind: "settle", subject: "process:app" });
  assert.equal(unexplainedDowntime(unchecked, 700), null);
  assert.match(
    unexplainedDowntime(unchecked, 2270)!,
    /2\.00 s longer.*"health" command for process:app/,
  );
  assert.match(unexplainedDowntime(outage({ kind: "vote" }), 2270)!, /announcements/);
});
