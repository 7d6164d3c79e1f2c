/**
 * A fake agent that starts one service and then ends in the requested way. Its arguments are
 * `DIRECTORY process|script kill|throw|exec`.
 */

import { replaceProcess } from "../../src/os/process/exec.ts";
import { childrenOf } from "../../src/os/process/process.ts";
import { reapInherited } from "../../src/os/process/process_end.ts";
import { Cell, NEVER } from "../../src/resource/guard/cell.ts";
import { runCommand } from "../../src/resource/process/child.ts";
import type { ResourceGuard } from "../../src/resource/resource_guard.ts";
import { outletsOf } from "../../src/resource/process/output/outlet.ts";
import { ProcessKind } from "../../src/resource/kinds/process.ts";
import { eventually, never, numberIn, sh, testContext, TIMES } from "./fixtures.ts";

/** The id of the service. */
export const ID = "process:web";

/**
 * A service that prints the file `say` whenever it appears, and exits when the file `end` exists.
 */
function service(dir: string): string {
  return `cd ${dir}; trap 'echo bye; exit 0' TERM; echo $$ >>pids; for i in $(seq 3000); do ` +
    'if [ -e say ]; then echo "$(cat say)"; echo aside >&2; rm say; fi; ' +
    "if [ -e end ]; then echo no space; exit 3; fi; sleep 0.02; done";
}

/** Starts programs as a guard does, under an endless lease. The launcher must be installed. */
function guardIn(dir: string): ResourceGuard {
  const command = (reaped: boolean) => {
    const path = `${dir}/cell.${crypto.randomUUID()}`;
    const cell = Cell.create(path, 0);
    cell.renew(NEVER, NEVER);
    cell.close();
    return [`${dir}/launcher`, reaped ? "--reaped" : "--guarded", path];
  };
  return {
    enclosure: () => ({ command, environment: {}, started: () => {} }),
  } as unknown as ResourceGuard;
}

/** Creates the resource as a restarted agent would. */
export function afterAgentRestart(dir: string) {
  const context = testContext({ instance: dir, runtimeDir: dir, guard: guardIn(dir) });
  const command = sh(service(dir));
  const config = { kind: "process", id: ID, ...TIMES, environment: {}, command } as const;
  return { context, kind: new ProcessKind(config, context) };
}

if (import.meta.main) {
  const [dir = "", what, end] = Deno.args;
  reapInherited();
  const { context, kind } = afterAgentRestart(dir);
  if (what === "process") await kind.start(never());
  else {
    const command = ["setsid", "-f", ...sh(service(dir))];
    const outlets = outletsOf(context, ID);
    await runCommand({ command, environment: {}, outlets, onLine: () => {} }, never());
  }
  await numberIn(`${dir}/pids`);
  if (end === "kill") Deno.kill(Deno.pid, "SIGKILL");
  if (end === "throw") throw new Error("a mistake in the agent");
  if (end === "exec") {
    new Deno.Command("sleep", { args: ["0.05"] }).spawn();
    const words = ["deno", "run", "-A", import.meta.filename!, dir, "process", "watch"];
    replaceProcess(Deno.execPath(), words, Deno.env.toObject());
  }
  Deno.writeTextFileSync(`${dir}/end`, "");
  Deno.writeTextFileSync(`${dir}/death`, await context.death());
  await eventually("no child, not even a zombie", () => childrenOf(Deno.pid).length === 0);
}
