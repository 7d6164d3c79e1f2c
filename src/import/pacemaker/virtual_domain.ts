/** Translates the resource agent `VirtualDomain` into a resource of kind `vm`. */

import { tomlString } from "../../base/quote.ts";
import { plainName } from "../result/draft.ts";
import type { Target } from "../result/services.ts";
import { type Settings, tomlDuration, tomlTable } from "../result/toml.ts";
import { takeDuration, takeTruth } from "../tree/values.ts";
import type { Pairs } from "./cib.ts";
import { operationsOf, type Primitive } from "./resources.ts";

/** Returns false if the domain needs its resource agent, because it does not run under QEMU. */
export function addVirtualDomain(target: Target, primitive: Primitive): boolean {
  const { draft, group, settings = [] } = target;
  const { parameters, meta } = primitive;
  const [config, hypervisor] = [parameters.get("config"), parameters.get("hypervisor")];
  const isQemu = hypervisor === undefined || hypervisor.value === "qemu:///system";
  if (!config?.value.startsWith("/") || !isQemu || group.everywhere) return false;
  hypervisor?.take(1);
  const xml = config.takeValue();
  const guess = plainName(xml.replace(/^.*\/|\.xml$/g, "")).replace(/^\d+$/, "vm$&");
  const name = draft.freeName("resource", guess);
  draft.notes.failover.add(
    `check that the <name> in ${xml} is ${name}, or correct the name of the resource`,
  );
  const own: Settings = [["kind", tomlString("vm")], ["name", tomlString(name)], [
    "xml",
    tomlString(xml),
  ]];
  const allowed = meta.get("allow-migrate");
  const live = allowed !== undefined && takeTruth(allowed) &&
    { migrating: tomlTable([...own, ...migrationOf(primitive), ...settings]) };
  group.resources.push({ toml: tomlTable([...own, ...settings]), ...live });
  return true;
}

function migrationOf({ parameters, sources }: Primitive): Settings {
  const suffix = parameters.get("migration_network_suffix")?.takeValue();
  const options = suffix ? `[${tomlString(`--migrateuri=tcp://{node}${suffix}`)}]` : undefined;
  const op = sources.flatMap(operationsOf).find((op) =>
    op.attribute("name")?.value === "migrate_to"
  );
  // `timingOf` dismisses this operation, because no other kind of resource has a use for it.
  if (op !== undefined) op.take(1).unneeded = undefined;
  const timeout = op?.attribute("timeout");
  const limit = timeout && takeDuration(timeout);
  return [
    ["migrate", tomlString(uriOf(parameters))],
    ...options ? [["migrate_options", options] as const] : [],
    ...limit ? [["migrate_timeout", tomlDuration(limit)] as const] : [],
  ];
}

/** Without a transport, the resource agent leaves the choice to libvirt, which uses TLS. */
function uriOf(parameters: Pairs): string {
  const remote = parameters.get("remoteuri");
  if (remote?.value.includes("%n")) return remote.takeValue().replaceAll("%n", "{node}");
  const [transport, user] = ["migration_transport", "migration_user"]
    .map((name) => parameters.get(name)?.takeValue());
  return `qemu${transport ? `+${transport}` : ""}://${user ? `${user}@` : ""}{node}/system`;
}
