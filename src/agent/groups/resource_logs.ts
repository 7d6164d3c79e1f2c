/** Turns the messages and the output of a group's resources into events. */
import type { ResourceConfig } from "../../config/types.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { ResourceContext } from "../../resource/kind.ts";
import { maskSecrets } from "../../resource/output_secrets.ts";

interface Parts {
  readonly config: { readonly resources: readonly ResourceConfig[] };
  readonly runner: { readonly isRetrying: boolean };
}

/** An event can quote the output of any resource of the group, and it reaches the other nodes. */
export function resourceLogs(
  note: (note: LogEvent) => void,
  group: string,
  node: string,
  parts: () => Parts | undefined,
): Pick<ResourceContext, "log" | "output"> {
  const about = (resource?: string) => ({ group, node, known: resource ? { resource } : {} });
  const masked = (text: string) =>
    (parts()?.config.resources ?? []).filter(({ kind }) =>
      ["process", "command", "ocf"].includes(kind)
    )
      .reduce((rest, resource) => maskSecrets(rest, resource), text);
  return {
    log(level, text, id) {
      // The same messages from each retry of a failed group would flood the event log.
      if (level === "info" && parts()?.runner.isRetrying) level = "debug";
      note({ level, rule: "resource", text: masked(text), ...about(id) });
    },
    output: (text, id) =>
      note({ level: "info", rule: "output", text, ...about(id), fleeting: true }),
  };
}
