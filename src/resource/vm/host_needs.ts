/** Finds in advance what libvirt would miss on this host when it creates a domain. */
import type { XmlElement } from "@rgrove/parse-xml";
import { type Earlier, mayAppear } from "../preflight.ts";
import { locateProgram } from "../process/program.ts";
import { emulatedTpm } from "./firmware_paths.ts";
import { select } from "./xml.ts";

/** The search path of a system service, which the libvirt daemon is. */
const DAEMON_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** Rejects with the first file, bridge or program that the domain needs and that is missing. */
export async function checkHostNeeds(domain: XmlElement, before: Earlier): Promise<void> {
  for (const [path, problem] of neededPaths(domain)) {
    if (!path.startsWith("/") || mayAppear(path, before)) continue;
    await Deno.stat(path).catch((error) => {
      if (error instanceof Deno.errors.NotFound) throw new Error(problem);
    });
  }
  for (const program of emulatedTpm(domain) ? ["swtpm", "swtpm_setup"] : []) {
    await locateProgram(program, `${DAEMON_PATH}:${Deno.env.get("PATH")}`).catch(() => {
      throw new Error(`the guest's TPM needs ${program}. Install swtpm and swtpm-tools`);
    });
  }
}

function neededPaths(domain: XmlElement): Map<string, string> {
  const named = [["devices", "emulator"], ["os", "loader"], ["os", "kernel"], ["os", "initrd"]]
    .flatMap((path) => select(domain, ...path)).map(({ text }) => text.trim());
  const media = select(domain, "devices", "disk")
    .filter(({ attributes }) => attributes.device === "cdrom")
    .flatMap((disk) => select(disk, "source"))
    .flatMap(({ attributes: { file, startupPolicy } }) =>
      file && startupPolicy !== "optional" ? [file] : []
    );
  const needs = new Map<string, string>();
  for (const path of [...named, ...media]) {
    needs.set(path, `the guest needs ${path}, which does not exist. Install or copy it`);
  }
  for (const card of select(domain, "devices", "interface")) {
    const bridge = card.attributes.type === "bridge" &&
      select(card, "source")[0]?.attributes.bridge;
    if (!bridge) continue;
    needs.set(`/sys/class/net/${bridge}`, `the guest's bridge ${bridge} does not exist. Create it`);
  }
  if (domain.attributes.type === "kvm") {
    needs.set("/dev/kvm", "/dev/kvm does not exist. Enable virtualization in the host's firmware");
  }
  return needs;
}
