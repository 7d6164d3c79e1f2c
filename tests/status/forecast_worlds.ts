/** The simulated clusters in which forecasts are compared with what happens. */
import type { Verdict } from "../../src/status/health_types.ts";
import { createStage, perform } from "../scenarios/commands.ts";
import type { Stage } from "../scenarios/stage.ts";

/** A cluster in the language of the transcripts, the commands that degrade it, and its verdict. */
export type World = readonly [
  cluster: string,
  history: string,
  verdict: Verdict,
  ...keys: string[],
];

export const THREE = "node1 node2 witness:witness";
const FENCING = "node1 node2 quorum=fencing";
const SURVIVOR = "node1 node2 quorum=survivor";

const STATES = [
  "power node2",
  "stop node2",
  "standby node2",
  "maintenance on",
  "disk node2 fails; write 1",
  "disk node1 fails; write 1",
  "cut node1 node2 link=replication; write 1",
  "services node2 fail; move web node2",
];

export const WORLDS: readonly World[] = [
  ...[THREE, FENCING, SURVIVOR].flatMap((cluster): World[] => [
    [cluster, "", "OK"],
    [`${cluster} volume=none`, "", "OK"],
    [`${cluster} volume=none`, "power node2", "DEGRADED"],
    [`${cluster} links=2`, "cut node1 link=0", "DEGRADED"],
    ...STATES.map((history): World => [cluster, history, "DEGRADED"]),
  ]),
  [THREE, "power witness", "DEGRADED"],
  [THREE, "power node1", "DEGRADED"],
  [THREE, "power node2; write 1; run 3s; power witness", "DEGRADED"],
  [`${THREE} volume=none`, "power witness", "DEGRADED"],
  [`${THREE} volume=none`, "cut node1 witness", "DEGRADED"],
  [`${THREE} links=2`, "power witness; cut node1 node2 link=1", "DEGRADED"],
  [`${THREE} volumes=data,logs`, "disk node2 fails volume=logs; write 1 volume=logs", "DEGRADED"],
  ["node1 node2 node3 w1:witness w2:witness volume=none", "power node3", "DEGRADED"],
  [`${THREE} groups=app`, "", "OK", 'groups.app.together_with = ["web"]'],
  [
    `${THREE} groups=app`,
    "disk node2 fails; write 1",
    "DEGRADED",
    'groups.app.together_with = ["web"]',
  ],
  [
    `${THREE} groups=app`,
    "services node2 fail; move web node2",
    "DEGRADED",
    'groups.app.together_with = ["web"]',
  ],
  [`${THREE} volume=none groups=batch`, "", "OK", 'groups.batch.never_with = ["web"]'],
];

export function build([cluster, history, , ...keys]: World): Stage {
  const stage = createStage(cluster.split(" "), keys);
  if (history.includes("stop-group")) {
    perform(stage, `upgrade ${stage.machines.map(({ name }) => name).join(" ")}`);
  }
  for (const line of ["boot", ...history.split("; "), "run 4s"]) if (line) perform(stage, line);
  return stage;
}

/** Whether the group's address answers, and each of its volumes completes a write. */
export function serves(stage: Stage, group: string): boolean {
  const { resources } = stage.config.groups.find(({ name }) => name === group)!;
  const nodes = stage.machines.filter((each) => each.holdsAddress(group)).map(({ name }) => name);
  return nodes.length > 0 && resources.every((resource) => {
    if (resource.kind !== "volume") return true;
    stage.lines.shown = [];
    for (const node of nodes) perform(stage, `write 3 volume=${resource.volume} at=${node}`);
    return stage.lines.shown.some((line) => /write block 3 .*: done$/.test(line));
  });
}
