/** Translates the `start` and `stop` lists of `runner = "shell"` into one resource of kind `command`. */

import { tomlArray, tomlString } from "../../base/quote.ts";
import { type Target, withNewDevices } from "../result/services.ts";
import { tomlTable } from "../result/toml.ts";
import { entriesOf } from "./files.ts";

/** Like drbd-reactor, this gives each command a shell of its own and ends at the first failure. */
const IN_ORDER = 'for each do /bin/sh -c "$each" || exit; done';

/** Adds the resource, unless all commands only operated DRBD. */
export function addShellCommands(target: Target): void {
  const { draft, group, source } = target;
  const [start, stop] = [commandsOf(target, "start"), commandsOf(target, "stop")];
  if (start.length + stop.length === 0) return;
  group.resources.push({
    toml: tomlTable([
      ["kind", tomlString("command")],
      ["name", tomlString(draft.freeName("resource", source.name))],
      ["start", commandLine(start)],
      ["stop", commandLine(stop)],
    ]),
  });
  source.requires(
    "each list of commands must finish within 30 s (start_timeout, stop_timeout). The guard does " +
      "not cover the mounts, addresses and units that commands start, so replace those commands " +
      "with resources of kind mount, ip and systemd",
  );
  if (entriesOf(source, "stop").length > 0) return;
  draft.notes.failover.add(
    `write the stop command of group ${group.name}. Without a stop list, drbd-reactor ran the ` +
      "start commands again in reverse order, which was not imported",
  );
}

function commandsOf({ draft, source }: Target, key: string): string[] {
  return entriesOf(source, key).flatMap((entry) => {
    if (!/\bdrbd(adm|setup)\b/.test(entry.name)) return withNewDevices(draft, entry.take().name);
    entry.lose(
      "the command operates DRBD, so the whole entry is left out; the group promotes its volumes",
    );
    return [];
  });
}

function commandLine(commands: readonly string[]): string {
  if (commands.length === 0) return tomlArray(["/bin/true"]);
  return tomlArray(["/bin/sh", "-c", ...commands.length > 1 ? [IN_ORDER, "sh"] : [], ...commands]);
}
