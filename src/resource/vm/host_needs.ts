/** Checks in advance that this host has everything that libvirt needs to create a domain. */
import { FaultError, PUBLIC } from "../../base/causes.ts";
import type { XmlElement } from "@rgrove/parse-xml";
import { type Earlier, mayAppear } from "../preflight.ts";
import { isLookupFailure, locateProgram } from "../process/program.ts";
import { virsh } from "./domain.ts";
import { emulatedTpm } from "./firmware_paths.ts";
import { attributesOf, select } from "./xml.ts";

/** The default PATH of system services such as the libvirt daemon. */
const DAEMON_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** Rejects with the first file, bridge or program that the domain needs and that is missing. */
export async function checkHostNeeds(domain: XmlElement, before: Earlier): Promise<void> {
  for (const [path, problem] of neededPaths(domain)) {
    if (!path.startsWith("/") || await mayAppear(path, before)) continue;
    await Deno.stat(path).catch((error) => {
      if (error instanceof Deno.errors.NotFound) throw new FaultError(problem, PUBLIC);
    });
  }
  for (const program of emulatedTpm(domain) ? ["swtpm", "swtpm_setup"] : []) {
    await locateProgram(program, `${DAEMON_PATH}:${Deno.env.get("PATH")}`).catch((error) => {
      if (!isLookupFailure(error)) throw error;
      const text = `the guest's TPM needs ${program}. Install swtpm and swtpm-tools`;
      throw new FaultError(text, PUBLIC);
    });
  }
}

/** Rejects if libvirt lacks a network, a secret or the UEFI firmware that the domain refers to. */
export async function checkLibvirtNeeds(domain: XmlElement, signal: AbortSignal): Promise<void> {
  for (const card of select(domain, "devices", "interface")) {
    const { network } = attributesOf(card, "source");
    if (card.attributes.type !== "network" || network === undefined) continue;
    if (/^Active: +yes/m.test(await virsh(["net-info", "--network", network], signal))) continue;
    const text = `the guest's network is not active. Run "virsh net-start ${network}"`;
    throw new FaultError(text, PUBLIC);
  }
  const { secret } = attributesOf(domain, "devices", "tpm", "backend", "encryption");
  if (secret !== undefined) await virsh(["secret-dumpxml", "--secret", secret], signal);
  if (attributesOf(domain, "os").firmware !== "efi") return;
  const { arch, machine } = attributesOf(domain, "os", "type");
  const options = Object.entries({ virttype: domain.attributes.type, arch, machine })
    .flatMap(([name, value]) => value === undefined ? [] : [`--${name}=${value}`]);
  if ((await virsh(["domcapabilities", ...options], signal)).includes("<value>efi<")) return;
  const text = "libvirt has no UEFI firmware for the guest. Install it, for example ovmf";
  throw new FaultError(text, PUBLIC);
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
