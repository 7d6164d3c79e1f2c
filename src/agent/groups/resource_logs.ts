/** Turns the messages and the output of a group's resources into events. */
import type { LogEvent } from "../../protocol/messages.ts";
import type { ResourceContext } from "../../resource/kind.ts";

export function resourceLogs(
  note: (note: LogEvent) => void,
  group: string,
  node: string,
): Pick<ResourceContext, "log" | "output"> {
  const about = (resource?: string) => ({ group, node, known: resource ? { resource } : {} });
  return {
    log: (level, text, id) => note({ level, rule: "resource", text, ...about(id) }),
    output: (text, id) =>
      note({ level: "info", rule: "output", text, ...about(id), fleeting: true }),
  };
}
