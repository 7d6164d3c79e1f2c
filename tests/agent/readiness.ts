/** Runs the agent's check of its groups once. As a program, it tries stand-ins for modprobe. */
import { type ReadinessPorts, ReadinessWatch } from "../../src/agent/groups/readiness.ts";
import { printLine } from "../../src/cli/base/output.ts";
import { configOf, edited } from "../config/sample.ts";

/** This group always lacks something, so its report marks the end of a round. */
const LAST = '[groups.zz]\nresources = [{ kind = "process", name = "zz", command = ["/none"] }]';

/**
 * Returns the missing prerequisites of each group on node a. `groups` and the keys in `volume` are
 * added to the sample configuration.
 */
export async function lacksOf(groups: string, volume = ""): Promise<Record<string, string>> {
  const sample = edited(
    ['"ip:192.0.2.3/24"', '{ kind = "process", name = "p", command = ["true"] }'],
    ['size = "20GiB"', `size = "20GiB"\n${volume}`],
  );
  const { promise, resolve } = Promise.withResolvers<Record<string, string>>();
  const readiness = new ReadinessWatch(configOf(`${sample}\n${groups}\n${LAST}`), "a", {
    health: () => ({ state: "running" }) as ReturnType<ReadinessPorts["health"]>,
    note() {},
    event: (event) => event.type === "unready" && event.groups.zz && resolve(event.groups),
  });
  return await promise.finally(() => readiness.close());
}

if (import.meta.main) {
  const lackWith = async (script: string, volume = 'device = "auto"') => {
    Deno.writeTextFileSync(Deno.args[0]!, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    const { zz: _last, ...lacks } = await lacksOf("", volume);
    return Object.values(lacks)[0];
  };
  printLine(JSON.stringify([
    await lackWith("exit 1"),
    await lackWith("echo install /bin/false"),
    await lackWith("echo insmod nbd.ko"),
    await lackWith("exit 1", ""),
  ]));
}
