/** Writes the fence methods of a node. */

import { tomlKey, tomlString } from "../../base/quote.ts";
import { type Settings, tomlDuration, tomlTable } from "./toml.ts";
import type { AgentDraft, MethodDraft } from "./fence_devices.ts";

/** One table for each method, in the order in which they are tried. */
export function fenceLines(node: string, methods: readonly MethodDraft[]): string[] {
  return methods.flatMap((method) => [
    `[[nodes.${tomlKey(node)}.fence]]`,
    ...method.length === 1
      ? settingsOf(method[0]!).map(([key, value]) => `${key} = ${value}`)
      : ["devices = [", ...method.map((each) => `  ${tomlTable(settingsOf(each))},`), "]"],
  ]);
}

function settingsOf(device: AgentDraft): Settings {
  const table = (key: string, values: ReadonlyMap<string, string>): Settings =>
    values.size === 0
      ? []
      : [[key, tomlTable([...values].map(([name, value]) => [name, tomlString(value)]))]];
  const duration = (key: string, value: number | undefined): Settings =>
    value ? [[key, tomlDuration(value)]] : [];
  return [
    ["agent", tomlString(device.agent)],
    ...table("parameters", device.parameters),
    ...table("parameter_files", device.files),
    ...device.action === "reboot" ? [["action", tomlString("reboot")] as const] : [],
    ...duration("timeout", device.timeout),
    ...duration("monitor_interval", device.monitorInterval),
  ];
}
