/** Enumerates every state that the life cycle of a group can reach. */
import assert from "node:assert/strict";
import {
  type Lifecycle,
  type LifecycleEvent,
  nextState,
  transition,
} from "../../src/cluster/state/lifecycle.ts";
import { textOf } from "../../tools/source_tree.ts";

const EPOCH = { epoch: 7, at: 100 };
const SERVICES = [{ kind: "all" }, { kind: "resync", volumes: ["data"] }] as const;
const PLAIN = [
  "start",
  "started",
  "retry",
  "cancelStop",
  "stopResources",
  "prepareRelease",
  "forceStop",
  "release",
  "end",
] as const;
const EVENTS: LifecycleEvent[] = [
  ...SERVICES.map((service) => ({ type: "take", ...EPOCH, service } as const)),
  ...SERVICES.map((service) => ({ type: "retake", ...EPOCH, service } as const)),
  { type: "startAsSole", ...EPOCH },
  { type: "startVolumes", volumes: ["data"] },
  { type: "planStop", reason: "moved" },
  { type: "stop", reason: "moved" },
  ...PLAIN.map((type) => ({ type })),
];

function* reachableTransitions() {
  const states = new Set([JSON.stringify({ phase: "idle" })]);
  for (const text of states) {
    for (const event of EVENTS) {
      const from: Lifecycle = JSON.parse(text);
      const to = nextState(from, event);
      if (to === null) continue;
      states.add(JSON.stringify(to));
      yield { from, event, to };
    }
  }
}

const nameOf = (state: Lifecycle) =>
  state.phase === "stopping" && state.stop === "forced" ? "forced" : state.phase;

Deno.test("the architecture page draws exactly the transitions between a group's phases", () => {
  const actual = reachableTransitions().filter(({ from, to }) => nameOf(from) !== nameOf(to))
    .map(({ from, event, to }) => `${nameOf(from)} --> ${nameOf(to)}: ${event.type}`);
  const drawn = textOf("docs/internals/architecture.md").match(/\w+ --> \w+: \w+/g);
  assert.deepEqual(new Set(drawn), new Set(actual));
});

Deno.test("taking a group again drops the old epoch's requests, but keeps a planned stop and a failure", () => {
  const request = {
    kind: "grow",
    volume: "data",
    replicaId: "r",
    reason: "",
    version: 1,
    at: 0,
  } as const;
  const running: Lifecycle = {
    phase: "running",
    service: { kind: "sole" },
    tenure: {
      deferredFailure: { reason: "crashed" },
      retryAt: null,
      turn: null,
      memberRequests: [request],
    },
    pendingStopReason: "moved",
  };
  assert.deepEqual(nextState(running, { type: "retake", ...EPOCH, service: { kind: "all" } }), {
    phase: "starting",
    service: { kind: "all" },
    tenure: {
      deferredFailure: { reason: "crashed" },
      retryAt: null,
      turn: null,
      memberRequests: [],
    },
    pendingStopReason: "moved",
  });
});

Deno.test("an impossible event throws and leaves the group unchanged", () => {
  const idle = { lifecycle: { phase: "idle" }, epoch: 3, epochBeganAt: 0 } as const;
  const group = { ...idle };
  assert.throws(
    () => transition(group, { type: "retake", ...EPOCH, service: { kind: "all" } }),
    /idle cannot handle "retake"/,
  );
  assert.deepEqual(group, idle);
});
