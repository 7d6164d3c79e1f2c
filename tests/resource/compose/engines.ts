/** The container engines of the tests, and the programs that each needs. */
import { whyNot } from "../../needs.ts";
import { systemdMissing } from "../with_systemd.ts";

export const ENGINES = ["docker", "podman"] as const;

/** Why an engine cannot be tested on this machine, if it cannot. */
export function whyNoEngine(engine: string): string | undefined {
  const own = engine === "docker" ? "dockerd" : "/usr/lib/podman/netavark";
  const common = ["runc", "ip", "dbus-daemon", "/usr/share/doc/busybox-static"];
  return whyNot([engine, `${engine}-compose`, own, ...common]) ?? (systemdMissing || undefined);
}
