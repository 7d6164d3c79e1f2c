import type { Heartbeat } from "../../src/protocol/messages.ts";

/** A sample heartbeat with a nonempty value in every required field. */
export const HEARTBEAT: Heartbeat = {
  type: "HEARTBEAT",
  heard: { b: { incarnation: 3, seq: 90 } },
  asks: { web: 4 },
  grants: { db: { node: "b", incarnation: 3, epoch: 9, seq: 88 } },
  known: { "group:web": { version: 5, ballot: { n: 8, node: "a", incarnation: 2 } } },
  configHash: "c0ffee",
  voterId: "5eed",
  phase: "running",
  replicas: {
    data: {
      replicaId: "ab12",
      disk: "UpToDate",
      generation: "9f",
      epoch: 4,
      unclean: false,
      blank: "no",
    },
  },
  deadtime: 1000,
  lacks: 0,
  holds: 1,
  speaks: { least: 1, newest: 1 },
  failed: { mail: { reason: "process:mail failed 3 times", count: 1 } },
  reach: { "192.0.2.254": true },
};
