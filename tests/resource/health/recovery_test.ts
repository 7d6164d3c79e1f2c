/** Recoveries that outlast a timeout, with real processes. `systemd_test.ts` has those of units. */
import assert from "node:assert/strict";
import type { ResourceConfig } from "../../../src/config/types.ts";
import { StartTimes } from "../../../src/resource/runner/start_times.ts";
import { long } from "../../long.ts";
import { eventually, sh, TIMES, withDirectory } from "../fixtures.ts";
import { record, stage } from "../runner_stage.ts";
import { attemptsUntilUp, recovery } from "./recovering_service.ts";

const SHORT = { ...TIMES, startTimeout: 1500, stopTimeout: 60_000, monitorTimeout: 60_000 };
const SECONDS = 2.5;

function program(path: string, text: string): string {
  Deno.writeTextFileSync(path, `#!/bin/sh\ncd $(dirname $0)\n${text}`, { mode: 0o755 });
  return path;
}

function process(work: string) {
  const command = sh(`${work}; exec sleep 1000`);
  return { kind: "process", id: "process:a", ...SHORT, command, environment: {} } as const;
}

/** The resources, by what limits their first start. */
const RESOURCES: Record<string, (dir: string, work: string) => ResourceConfig> = {
  "the health command of a process": (dir, work) => ({
    ...process(work),
    health: ["test", "-e", `${dir}/up`],
  }),
  "the first answer": (dir, work) => ({
    ...process(work),
    monitorInterval: 100,
    healthCheck: { command: ["test", "-e", `${dir}/up`], fall: 1 },
  }),
  "a start command": (_, work) => ({
    ...{ kind: "command", id: "command:a", ...SHORT },
    ...{ start: sh(work), stop: sh("true") },
  }),
  "the status of an init script": (dir, work) => ({
    ...{ kind: "lsb", id: "lsb:a", ...SHORT, monitorInterval: 60_000 },
    script: program(
      `${dir}/script`,
      `case $1 in
        start) (${work}) >/dev/null 2>&1 & ;;
        stop) rm -f up;;
        status) [ -e up ] || exit 3;;
      esac`,
    ),
  }),
  "a resource agent": (dir, work) => {
    const actions = `start) ${work};; monitor) [ -e ${dir}/up ] || exit 7;;`;
    Deno.env.set("OCF_ROOT", dir);
    Deno.mkdirSync(`${dir}/resource.d/test`, { recursive: true });
    program(`${dir}/resource.d/test/Slow`, `case $1 in ${actions} esac`);
    const agent = { name: "a", provider: "test", agent: "Slow", parameters: {}, checkLevel: 0 };
    return { kind: "ocf", id: "ocf:a", ...SHORT, ...agent };
  },
  "the health check of a container": (dir) => {
    const state = "0123456789abcdef $status $pid 0 restart=no health=$health";
    const engine = program(
      `${dir}/engine`,
      `case $1 in
        start) rm -f late; setsid sh -c 'sh ./init & wait' 0123456789abcdef >/dev/null 2>&1 &
          until [ -s pid ]; do sleep 0.05; done;;
        stop) kill -TERM -$(cut -d' ' -f5 /proc/$(cat pid)/stat); rm pid;;
        container) status=exited pid=0 health=starting
          [ ! -e pid ] || { status=running pid=$(cat pid); }
          [ ! -e late ] || health=unhealthy; [ ! -e up ] || health=healthy; echo "${state}";;
      esac`,
    );
    const init = "echo $$ >pid; (sleep 4.5; touch late) &";
    Deno.writeTextFileSync(`${dir}/init`, `${init} ${recovery(dir, 3 * SECONDS)}; sleep 1000`);
    const times = { ...SHORT, startTimeout: 60_000 };
    return { kind: "container", id: "container:a", ...times, name: "a", engine };
  },
};

for (const [limit, create] of Object.entries(RESOURCES)) {
  long(withDirectory)(`a recovery that outlasts the wait for ${limit} ends`, async (dir) => {
    try {
      assert.ok(await attemptsUntilUp(dir, create(dir, recovery(dir, SECONDS))) > 1);
    } finally {
      // Other test files may share this process.
      Deno.env.delete("OCF_ROOT");
    }
  });
}

long(withDirectory)("a start that hangs without work gets no more time", async (dir) => {
  const commands = { start: sh("sleep 1000"), stop: sh("true") };
  const resource = { kind: "command", id: "command:a", ...SHORT, ...commands } as const;
  const { runner, told, notes } = stage([resource], {}, { instance: dir });
  runner.start(record(1));
  await eventually("the failure", () => told.some((line) => line.startsWith("startFailed")));
  runner.stop({ forced: false, epoch: 1 });
  await eventually("the stop", () => told.includes("stopped 1 clean"));
  runner.close();
  assert.deepEqual(notes.filter(({ rule }) => rule === "start-prolonged"), []);
});

withDirectory("the earned time outlasts the agent, and belongs to one service", (runtimeDir) => {
  const notes: string[] = [];
  const timesOf = (group: string) =>
    new StartTimes({
      context: () => ({ node: "a", group, runtimeDir }),
      note: (_, text) => notes.push(text),
    });
  const config = { ...process("true"), startTimeout: 30_000 };
  timesOf("web").record(config, 0, "answer", { duration: 2000, end: "working" });
  timesOf("web").record(config, 0, "answer", { duration: 30_000, end: "working" });
  assert.match(notes.join(), /^[^,]* after 30 s\. Its next start on a gets at least 60 s$/);
  assert.equal(timesOf("web").least(config.id, "answer"), 60_000);
  assert.equal(timesOf("web").least(config.id, "action"), 0);
  assert.equal(timesOf("mail").least(config.id, "answer"), 0);
  timesOf("web").forget(config.id);
  assert.deepEqual([...Deno.readDirSync(runtimeDir)], []);
  return Promise.resolve();
});
