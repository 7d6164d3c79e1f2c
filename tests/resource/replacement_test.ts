/** Changes of the configuration that arrive while a group's runner is reporting its stop. */
import assert from "node:assert/strict";
import type { GroupConfig, ResourceConfig } from "../../src/config/types.ts";
import { eventually, sh, TIMES, withDirectory } from "./fixtures.ts";
import { record, stage } from "./runner_stage.ts";

function command(name: string): ResourceConfig {
  return { kind: "command", id: `command:${name}`, ...TIMES, start: sh("true"), stop: sh("true") };
}

// Breaks when a push that has waited for the stop crashes the agent.
withDirectory("of two replacements during the report of a stop, the later one counts", async () => {
  const { runner, told } = stage([command("one")]);
  told.push = (line) => {
    for (const name of line === "stopped 1 clean" ? ["two", "three"] : []) {
      runner.follow({ name: "web", resources: [command(name)] } as unknown as GroupConfig);
    }
    return Array.prototype.push.call(told, line);
  };
  runner.start(record(1));
  await eventually("the start", () => told.includes("started 1"));
  runner.stop({ forced: false, epoch: 1 });
  await eventually("the stop", () => told.includes("stopped 1 clean"));
  runner.start(record(2));
  await eventually("the second start", () => told.includes("started 2"));
  assert.deepEqual(runner.resources().map(({ id }) => id), ["command:three"]);
  runner.stop({ forced: false, epoch: 2 });
  await eventually("the second stop", () => told.includes("stopped 2 clean"));
  runner.close();
});

// Breaks when the new resource takes the record of its running predecessor for its own.
for (const kind of ["command", "lsb"]) {
  withDirectory(`a changed ${kind} resource without a status is started again`, async (dir) => {
    const speaker = (word: string) => {
      const script = `${dir}/${word}`;
      Deno.writeTextFileSync(script, `#!/bin/sh\necho ${word} $1\n`, { mode: 0o755 });
      return { ...command("one"), kind, script, start: [script, "start"] } as ResourceConfig;
    };
    const { runner, told } = stage([speaker("old")], {}, { runtimeDir: dir });
    try {
      runner.start(record(1));
      await eventually("the start", () => told.includes("started 1"));
      runner.follow({ name: "web", resources: [speaker("new")] } as unknown as GroupConfig);
      await eventually("the new start", () => told.includes("command:one: new start"));
    } finally {
      runner.stop({ forced: false, epoch: 1 });
      await eventually("the stop", () => told.includes("stopped 1 clean"));
      runner.close();
    }
  });
}
