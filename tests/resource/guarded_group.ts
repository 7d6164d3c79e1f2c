/**
 * A group with a real guard, for tests that play the role of the cluster core.
 *
 * Run as a program, it is an agent that can be killed: guarded_group.ts DIRECTORY RESOURCES
 */
import type { GroupConfig, ResourceConfig } from "../../src/config/types.ts";
import { boottimeMs } from "../../src/os/clock.ts";
import { GroupRunner } from "../../src/resource/runner/group_runner.ts";
import { GroupGuard } from "../../src/resource/guard/group_guard.ts";
import { compileLauncher } from "../../tools/compile/executable_file.ts";
import { until } from "../wait.ts";
import { testContext } from "./fixtures.ts";

let launcher: Promise<Uint8Array> | undefined;

/** Installs the launcher, which contains the guard, in a test's directory. */
export async function installLauncher(dir: string): Promise<void> {
  const built = Deno.env.get("BASCULE_LAUNCHER");
  launcher ??= built === undefined ? compileLauncher() : Deno.readFile(built);
  Deno.writeFileSync(`${dir}/launcher`, await launcher, { mode: 0o755 });
}

/** Pids of the guards that were started from a test's directory. */
export function guardsOf(dir: string): number[] {
  return [...Deno.readDirSync("/proc")].map(({ name }) => Number(name)).filter((pid) => {
    try {
      return Deno.readTextFileSync(`/proc/${pid}/cmdline`).startsWith(`${dir}/launcher\0--guard\0`);
    } catch {
      return false;
    }
  });
}

/**
 * Returns the command line of an agent that starts these resources and then writes its pid to the
 * file `agent`.
 */
export function agentCommand(dir: string, resources: readonly ResourceConfig[]): string[] {
  return [
    Deno.execPath(),
    "run",
    "-A",
    "--no-config",
    import.meta.filename!,
    dir,
    JSON.stringify(resources),
  ];
}

/** The group `web` with its guard. It runs in epoch 7. */
export class GuardedGroup {
  readonly guard: GroupGuard;
  readonly runner: GroupRunner;
  /** The logged events and callbacks, each prefixed with its rule or name. */
  readonly said: string[] = [];

  constructor(dir: string, resources: readonly ResourceConfig[], deadtime = 60_000) {
    const say = (line: string) => void this.said.push(line);
    const note = ({ rule, text }: { rule: string; text: string }) => say(`${rule} ${text}`);
    const program = `${dir}/launcher`;
    this.guard = new GroupGuard({ group: "web", program, runtimeDir: dir, deadtime, note });
    const context = { ...testContext({ instance: dir, runtimeDir: dir }), guard: this.guard };
    this.runner = new GroupRunner({ name: "web", resources } as GroupConfig, context, {
      started: () => say("started"),
      startFailed: (_, reason) => say(`failed ${reason}`),
      stopped: (_, clean) => say(clean ? "stopped clean" : "stopped unclean"),
      failed: (reason) => say(`failed ${reason}`),
      failureResolved() {},
      note,
    });
  }

  /** Waits for a line with this prefix, and removes and returns it. */
  async waitFor(start: string): Promise<string> {
    const find = () => this.said.findIndex((line) => line.startsWith(start));
    // The wait must outlast the timeouts of the resources, within which a slow start is correct.
    await until(start, () => find() >= 0).catch((cause) => {
      throw new Error(this.said.join("\n"), { cause });
    });
    return this.said.splice(find(), 1)[0]!;
  }

  /** Grants or revokes the lease. */
  lease(holds: boolean): void {
    this.guard.lease(holds ? Infinity : 0);
    this.runner[holds ? "resume" : "suspend"]();
  }

  /** Starts the group, and resolves when all resources are running. */
  async start(): Promise<void> {
    this.lease(true);
    this.runner.start({ version: 1, epoch: 7, owner: null, volumes: {} });
    await this.waitFor("started");
  }

  /** Stops the group, and resolves to "stopped clean" or "stopped unclean". */
  stop(forced = false): Promise<string> {
    this.runner.stop({ epoch: 7, forced });
    return this.waitFor("stopped");
  }
}

if (import.meta.main) {
  const [dir = "", resources = ""] = Deno.args;
  const group = new GuardedGroup(dir, JSON.parse(resources));
  await group.start();
  const renew = () => group.guard.lease(boottimeMs() + 300);
  renew();
  setInterval(renew, 50);
  Deno.addSignalListener("SIGUSR2", () => {
    throw new Error("an error that nobody catches");
  });
  Deno.addSignalListener("SIGTERM", async () => {
    await group.stop();
    Deno.writeTextFileSync(`${dir}/said`, group.said.join("\n"));
    Deno.exit();
  });
  Deno.writeTextFileSync(`${dir}/agent`, `${Deno.pid}\n`);
}
