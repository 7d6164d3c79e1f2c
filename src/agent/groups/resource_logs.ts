/** Turns the messages and the output of a group's resources into events. */
import type { ResourceConfig } from "../../config/types.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { ResourceContext } from "../../resource/kind.ts";
import { maskSecrets } from "../../resource/output_secrets.ts";

/** An event can quote the output of any of the `resources`, and it reaches the other nodes. */
export function resourceLogs(
  note: (note: LogEvent) => void,
  group: string,
  node: string,
  resources: () => readonly ResourceConfig[],
): Pick<ResourceContext, "log" | "output"> {
  const about = (resource?: string) => ({ group, node, known: resource ? { resource } : {} });
  const masked = (text: string) =>
    resources().filter(({ kind }) => ["process", "command", "ocf"].includes(kind))
      .reduce((rest, resource) => maskSecrets(rest, resource), text);
  return {
    log: (level, text, id) => note({ level, rule: "resource", text: masked(text), ...about(id) }),
    output: (text, id) =>
      note({ level: "info", rule: "output", text, ...about(id), fleeting: true }),
  };
}
