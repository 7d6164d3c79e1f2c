/** Translates the DRBD handlers that only report a split brain into hooks. */

import { tomlArray, tomlString } from "../../base/quote.ts";
import type { Draft, VolumeDraft } from "../result/draft.ts";
import { tomlTable } from "../result/toml.ts";
import { effective, type Item } from "../tree/item.ts";

/** Commands that operate DRBD or its cluster manager, or that stop the machine. */
const ACTS = /\b(drbdadm|drbdsetup|crm\w*|pcs|reboot|halt|poweroff|shutdown|sysrq)\b/;

/** Adds the hooks of one volume. `number` is its number in the DRBD resource. */
export function addHandlers(
  options: readonly Item[],
  volume: VolumeDraft,
  number: number,
  draft: Draft,
): void {
  for (const name of ["initial-split-brain", "split-brain"]) {
    const item = effective(options, name);
    if (item === undefined || ACTS.test(item.value)) continue;
    item.requires(
      "the handler becomes a hook, which runs if a split brain is not resolved automatically. It " +
        "receives only DRBD_RESOURCE, DRBD_VOLUME and DRBD_MINOR from DRBD's variables. Keep its " +
        "script when you uninstall DRBD",
      "step",
    );
    const environment = tomlTable([
      ["DRBD_RESOURCE", tomlString(volume.resource)],
      ["DRBD_VOLUME", tomlString(String(number))],
      ["DRBD_MINOR", tomlString(volume.oldDevice.slice("/dev/drbd".length))],
    ]);
    const hook = tomlTable([
      ["on", tomlArray(["problem"])],
      ["problems", tomlArray(["split-brain"])],
      ["volumes", tomlArray([volume.name])],
      ["nodes", tomlArray(volume.replicas.map(({ node }) => node.name))],
      ["command", tomlArray(["/bin/sh", "-c", item.takeValue()])],
      ["environment", environment],
    ]);
    draft.hooks.set(draft.freeName("hook", `${volume.name}-${name}`), hook);
  }
}
