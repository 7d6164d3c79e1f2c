/** Checks that agents do not crash, log no stack traces, and do not leak. */
import { pidsBelow } from "../../../src/os/process/cgroup.ts";
import { run } from "../../e2e/network.ts";
import { sh } from "../../shell.ts";
import { follower, namesIn, textOf } from "../files.ts";
import { type Machine, signal } from "../machine.ts";
import { STACK_TRACE } from "../site.ts";
import type { CheckerFactory } from "../types.ts";

/** No agent may exit unexpectedly. An agent that does is restarted, as systemd would do. */
export const crashes: CheckerFactory = (site, find) => ({
  async watch() {
    for (const machine of site.machines.filter(({ hasCrashed }) => hasCrashed)) {
      find(`the agent of ${machine.name} exited with ${await machine.end("stop")}`);
      await machine.start();
    }
  },
  sabotage: () => Promise.resolve(signal(site.machines.findLast((it) => it.pid)!.pid!, "SIGKILL")),
});

/** No agent logs a programming error. */
export const stackTraces: CheckerFactory = ({ machines }, find) => {
  const newLines = follower();
  return {
    watch() {
      for (const { name, directory } of machines) {
        const line = newLines(`${directory}/agent.log`).find((it) => STACK_TRACE.test(it));
        if (line !== undefined) find(`${name} logged: ${line}`);
      }
    },
    async sabotage() {
      await sh(machines[0]!.directory, "echo '    at sabotage (main.ts:1:1)' >>agent.log");
    },
  };
};

/** By how much each quantity may rise from one third of an agent's life to the next. */
const TOLERANCES = {
  memoryMiB: 48,
  descriptors: 8,
  threads: 4,
  processes: 6,
  cgroups: 4,
  files: 12,
  filesMiB: 16,
};

/** One sample of an agent's resource usage. */
export type Usage = Readonly<Record<keyof typeof TOLERANCES, number>>;

/**
 * Returns the quantities that keep growing. It compares the minimums of three periods, so that
 * neither peaks nor caches that fill once count as growth.
 */
export function growing(samples: readonly Usage[]): (keyof Usage)[] {
  const third = Math.floor(samples.length / 3);
  if (third < 3) return [];
  const periods = [samples.slice(0, third), samples.slice(third, -third), samples.slice(-third)];
  return (Object.keys(TOLERANCES) as (keyof Usage)[]).filter((key) => {
    const [first, second, last] = periods.map((it) => Math.min(...it.map((usage) => usage[key])));
    return Math.min(second! - first!, last! - second!) > TOLERANCES[key];
  });
}

async function measure({ pid, cgroup, directory }: Machine): Promise<Usage> {
  const sizes = async (...args: string[]) =>
    (await run(["find", ...args, "-printf", "%k "])).stdout.trim().split(" ").map(Number);
  const files = await sizes(`${directory}/state`, `${directory}/run`);
  return {
    memoryMiB: Number(/RssAnon:\s*(\d+)/.exec(textOf(`/proc/${pid}/status`))![1]) >> 10,
    descriptors: namesIn(`/proc/${pid}/fd`).length,
    threads: namesIn(`/proc/${pid}/task`).length,
    processes: pidsBelow(cgroup).length,
    cgroups: (await sizes(cgroup, "-type", "d")).length,
    files: files.length,
    filesMiB: files.reduce((sum, size) => sum + size) >> 10,
  };
}

/** Memory, descriptors, processes and files do not grow without limit. */
export const growth: CheckerFactory = (site, find) => {
  const lives = new Map<string, Usage[]>();
  const sample = async (machine: Machine) => {
    const agent = `agent ${machine.pid} on ${machine.name}`;
    const samples = [...lives.get(agent) ?? [], await measure(machine)];
    lives.set(agent, samples);
    site.report.log(`${agent} uses ${JSON.stringify(samples.at(-1))}`);
    const series = growing(samples).map((key) => `${key} ${samples.map((usage) => usage[key])}`);
    if (series.length > 0) find(`${agent} keeps growing: ${series.join("; ")}`);
  };
  return {
    inspect: () => Promise.all(site.machines.map(sample)),
    async sabotage() {
      const machine = site.active("web");
      const path = `${machine.directory}/run/agent.sock`;
      const idle: Deno.Conn[] = [];
      while (idle.length < 90) {
        idle.push(await Deno.connect({ transport: "unix", path }));
        await Deno.writeTextFile(`${machine.directory}/run/leak${idle.length}`, "");
        if (idle.length % 10 === 0) await sample(machine);
      }
      return () => idle.forEach((connection) => connection.close());
    },
  };
};
