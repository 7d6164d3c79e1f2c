/**
 * Every operator command, in each quorum mode, with one node lost permanently at each of its steps.
 * A node loses power or, in a pair that fences, is also stopped cleanly. Nothing is repaired. A step is a moment at which any node votes or a group changes its
 * phase. The operator may then undo on a surviving node whatever keeps the group down on purpose.
 */
import assert from "node:assert/strict";
import type { GroupRecord } from "../../src/protocol/messages.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import type { Config } from "../../src/config/types.ts";
import { sampledPairs } from "../size.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import {
  edited,
  execute,
  MODES,
  reason,
  restartAgent,
  runsAndStays,
  started,
  stopAgent,
  submit,
} from "./operator.ts";
import type { World } from "./world.ts";

/** Begins an operation. The function that it returns is called after every event. */
type Begin = (world: World) => void | (() => void);

interface Operation {
  /** Commands that have succeeded before. */
  readonly before?: readonly OperatorCommand[];
  /** Any further preparation before the operation. */
  readonly prepare?: (world: World) => void;
  readonly begin: Begin;
}

const command = (node: string, what: OperatorCommand): Begin => (world) =>
  void submit(world, node, what);

const restart = (node: string): Begin => (world) => {
  world.event(node, { type: "shutdown" });
  return () => {
    if (world.node(node).agent === null && world.node(node).shutdownDone) world.start(node);
  };
};

const push: Begin = (world) => {
  const next = edited(world.config, "next", () => ({ prefer: ["b"], failback: "now" }));
  world.copy(next, [...world.nodes.keys()]);
  submit(world, "a", { type: "push", hash: next.hash });
};

/** While b is stopped, a group is added. */
function missPush(world: World): void {
  stopAgent(world, "b");
  const { groups } = makeConfig({ groups: ["app"] });
  const next = { ...world.config, hash: "next", groups: [...world.config.groups, groups[1]!] };
  world.run(1.5 * DEADTIME);
  world.copy(next, [...world.nodes.keys()].filter((node) => node !== "b"));
  assert.equal(execute(world, "a", { type: "push", hash: next.hash }), null);
  world.run(DEADTIME);
}

/** An edit has reached all nodes, and every agent except that of a has been restarted. */
function restartOthers(world: World): void {
  const nodes = [...world.nodes.keys()];
  world.copy(edited(world.config, "next", () => ({ failureTimeout: 2 * DEADTIME })), nodes);
  for (const node of nodes.slice(1)) restartAgent(world, node);
}

const MOVE = { type: "move", group: "web", to: "b" } as const;
const STANDBY = { type: "standby", node: "a", on: true } as const;
const MAINTENANCE = { type: "maintenance", on: true } as const;
const STOP = { type: "stop", group: "web" } as const;

const OPERATIONS: Readonly<Record<string, Operation>> = {
  "move": { begin: command("a", MOVE) },
  "unmove": { before: [MOVE], begin: command("a", { type: "unmove", group: "web" }) },
  "standby": { begin: command("b", STANDBY) },
  "unstandby": { before: [STANDBY], begin: command("a", { ...STANDBY, on: false }) },
  "maintenance on": { begin: command("b", MAINTENANCE) },
  "maintenance off": { before: [MAINTENANCE], begin: command("b", { ...MAINTENANCE, on: false }) },
  "stop": { begin: command("b", STOP) },
  "start": { before: [STOP], begin: command("b", { type: "start", group: "web" }) },
  "cleanup": { begin: command("b", { type: "cleanup", group: "web" }) },
  "config push": { begin: push },
  "automatic push": { prepare: restartOthers, begin: restart("a") },
  "volume promote --force": { begin: command("b", { type: "promote", group: "web" }) },
  "restart of the owner": { begin: restart("a") },
  "restart of the standby": { begin: restart("b") },
  "return of a node that missed a push": { prepare: missPush, begin: (world) => world.start("b") },
  "failure of the service": {
    begin: (world) => world.event("a", { type: "failed", group: "web", reason: "it has died" }),
  },
};

/** Runs an operation for `time` milliseconds. Returns the world and the operation's start time. */
function play(config: Config, operation: Operation, time: number, each?: (world: World) => void) {
  const world = started(config);
  for (const earlier of operation.before ?? []) assert.equal(execute(world, "a", earlier), null);
  operation.prepare?.(world);
  if (operation.before) world.run(DEADTIME / 2);
  const began = world.now;
  const follow = operation.begin(world);
  world.watch = () => {
    follow?.();
    each?.(world);
  };
  world.run(time);
  world.watch = null;
  return { world, began };
}

/** Milliseconds from the beginning of an operation to just after each of its steps. */
function stepsOf(config: Config, operation: Operation): number[] {
  const times = new Set<number>();
  let seen = "";
  const { began } = play(config, operation, 2.5 * DEADTIME, (world) => {
    const key = [...world.nodes.values()].map(({ voterLog, state }) =>
      `${voterLog.filter(({ kind }) => kind === "accept").length} ${
        state?.groups.get("web")?.phase
      }`
    ).join();
    if (key !== seen) times.add(world.now);
    seen = key;
  });
  return [...times].map((time) => time - began + 1e-6);
}

type Loss = "loses power" | "is stopped";

/** Whether the manual promises that a node can keep serving without the other server. */
function mayGoOn(world: World, node: string, victim: string, loss: Loss): boolean {
  const { state, notes } = world.node(node);
  if (state === null || state.shutdown !== null) return false;
  // A node that stops cleanly leaves its vote to a peer that it hears.
  if (loss === "is stopped") {
    return world.node(victim).state?.shutdown === null && world.view(victim).quorum.votes === 2;
  }
  const lastStop = notes.findLastIndex(({ rule }) => rule === "shutdown");
  return world.config.cluster.quorum === "majority" ||
    notes.slice(lastStop + 1).some(({ rule }) => rule === "joint");
}

function hasData(world: World, node: string): boolean {
  const accepted = [...world.nodes.values()].flatMap(({ state }) =>
    state?.acceptor.accepted.get("group:web")?.proposal.value as GroupRecord ?? []
  );
  return accepted.every(({ volumes }) => volumes["data"]!.upToDate.includes(`replica-${node}-1`));
}

/** Ends standby, maintenance and a stop, if a node's voter has accepted any of them. */
function undo(world: World, node: string): void {
  const { accepted } = world.node(node).state!.acceptor;
  const values = [...accepted.values()].map(({ proposal }) => proposal.value);
  if (values.some((value) => "standby" in value && value.standby.includes(node))) {
    execute(world, node, { type: "standby", node, on: false });
  }
  if (values.some((value) => "maintenance" in value && value.maintenance)) {
    execute(world, node, { type: "maintenance", on: false, force: true });
  }
  if (values.some((value) => "stopped" in value)) {
    execute(world, node, { type: "start", group: "web" });
  }
}

/**
 * Loses a node at one step and returns the resulting problem. Returns null if there is none, and
 * undefined if no recovery is guaranteed.
 */
function loseNode(world: World, victim: string, loss: Loss): string | null | undefined {
  const servers = ["a", "b"].filter((node) => node !== victim);
  if (!servers.every((node) => mayGoOn(world, node, victim, loss))) return undefined;
  if (loss === "is stopped") stopAgent(world, victim);
  else if (world.node(victim).agent !== null) world.node(victim).kill(true);
  const left = servers[0]!;
  world.run(1.5 * DEADTIME);
  undo(world, left);
  if (runsAndStays(world, ["web"], 4 * DEADTIME)) return null;
  // A command that was under way may have been recorded since.
  undo(world, left);
  if (runsAndStays(world, ["web"], 12 * DEADTIME)) return null;
  return servers.some((node) => hasData(world, node)) ? reason(world, left) : undefined;
}

for (const [mode, shape] of Object.entries(MODES)) {
  const config = makeConfig({ ...shape, failureTimeout: DEADTIME });
  const kinds: Loss[] = mode === "fencing" ? ["loses power", "is stopped"] : ["loses power"];
  const losses = config.nodes.flatMap(({ name }) => kinds.map((loss) => [name, loss] as const));
  for (const [name, operation] of Object.entries(OPERATIONS)) {
    Deno.test(`${mode}: the group survives the loss of any node at any step of: ${name}`, () => {
      const problems: string[] = [];
      let judged = 0;
      for (const [time, [victim, loss]] of sampledPairs(stepsOf(config, operation), losses)) {
        const problem = loseNode(play(config, operation, time).world, victim, loss);
        if (problem !== undefined) judged++;
        if (problem) problems.push(`${victim} ${loss} after ${time.toFixed(1)} ms: ${problem}`);
      }
      assert.deepEqual(problems, []);
      assert.ok(judged >= 2, `only ${judged} runs were judged`);
    });
  }
}
