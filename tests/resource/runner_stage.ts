/** A group runner with real resources, a fake volume, and a record of its reports. */
import type { GroupRecord, LogEvent } from "../../src/protocol/messages.ts";
import type { GroupConfig, ResourceConfig } from "../../src/config/types.ts";
import type { GroupContext } from "../../src/resource/runner/group_ports.ts";
import { GroupRunner } from "../../src/resource/runner/group_runner.ts";
import type { VolumeControl } from "../../src/resource/kind.ts";

interface Stage {
  readonly runner: GroupRunner;
  readonly config: GroupConfig;
  /** The callbacks to the agent and the calls to the volume, in order. */
  readonly told: string[];
  readonly notes: LogEvent[];
}

export function record(epoch: number): GroupRecord {
  return { version: epoch, epoch, owner: { node: "a", incarnation: 1 }, volumes: {} };
}

export function stage(
  resources: readonly ResourceConfig[],
  volume: Partial<VolumeControl> = {},
  context: Partial<GroupContext> = {},
): Stage {
  const told: string[] = [];
  const notes: LogEvent[] = [];
  const config: GroupConfig = {
    name: "web",
    prefer: [],
    failback: "never",
    failureTimeout: Infinity,
    ping: [],
    resources,
    candidates: ["a"],
  };
  const runner = new GroupRunner(config, {
    ...context,
    node: "a",
    log: (_level, text) => void told.push(text),
    output: () => undefined,
    volumes: (name) => ({
      promote: () => {
        told.push(`promote ${name}`);
        return Promise.resolve();
      },
      demote: (forced) => {
        told.push(`demote ${name}${forced ? " by force" : ""}`);
        return Promise.resolve({ clean: !forced });
      },
      health: () => ({ state: "running" }),
      ...volume,
    }),
  }, {
    started: (epoch) => told.push(`started ${epoch}`),
    startFailed: (epoch, reason) => told.push(`startFailed ${epoch}: ${reason}`),
    stopped: (epoch, clean) => told.push(`stopped ${epoch} ${clean ? "clean" : "unclean"}`),
    failed: (reason) => told.push(`failed: ${reason}`),
    failureResolved: () => told.push("resolved"),
    note: (note) => notes.push(note),
  });
  return { runner, config, told, notes };
}
