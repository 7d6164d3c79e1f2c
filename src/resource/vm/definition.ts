/** Reads the XML file of a virtual machine, and checks whether this machine may start it. */
import type { XmlElement } from "@rgrove/parse-xml";
import { createHash } from "node:crypto";
import { errorMessage } from "../../base/errors.ts";
import type { Config, ResourceConfig, VmResource } from "../../config/types.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { virsh } from "./domain.ts";
import { emulatedTpm } from "./firmware_paths.ts";
import { edited, parseRoot, select } from "./xml.ts";

/** The parts of a configuration that tell where the volumes are. */
export type Storage = Pick<Config, "volumes" | "paths">;

/** Rejects with the reason if libvirt does not answer, or starts the domain at boot. */
export async function checkLibvirt({ name }: VmResource, signal: AbortSignal): Promise<void> {
  const names = await virsh(["list", "--all", "--autostart", "--name"], signal).catch((error) => {
    throw signal.aborted ? new Error(`libvirt has not responded: ${signal.reason}`) : error;
  });
  if (!names.split("\n").includes(name)) return;
  throw new Error(
    `libvirt starts ${name} at boot, even while the group runs on another node. Run ` +
      `"virsh autostart --disable ${name}"`,
  );
}

/** Whether the XML file can be read while the group is not running on this node. */
export function hasLocalFile({ xml }: VmResource, before: readonly ResourceConfig[]): boolean {
  return !mountsOf(before).some((mount) => isWithin(xml, mount));
}

/** The mount points among these resources. */
export function mountsOf(resources: readonly ResourceConfig[]): string[] {
  return resources.flatMap((each) => each.kind === "mount" ? [each.path] : []);
}

/** Reads the `<domain>` element. Rejects if the file is unusable or describes another domain. */
export async function readDefinition(vm: VmResource): Promise<XmlElement> {
  return await parseRoot(await definitionText(vm));
}

/** Like {@linkcode readDefinition}, but returns the text from which the domain is created. */
export async function definitionText({ name, xml }: VmResource): Promise<string> {
  const text = await Deno.readTextFile(xml).catch((error: Error) => {
    throw new Error(
      error instanceof Deno.errors.NotFound
        ? `${xml} does not exist. Copy the XML file of the domain to this path`
        : `cannot read ${xml}: ${error.message}`,
    );
  });
  let domain: XmlElement;
  try {
    domain = await parseRoot(text);
  } catch (error) {
    throw new Error(`${xml} is not valid XML: ${errorMessage(error).split("\n")[0]}`);
  }
  const found = domain.name === "domain" ? select(domain, "name")[0]?.text : undefined;
  if (found === name) return await withLastingTpm(text);
  throw new Error(
    found === undefined
      ? `${xml} does not describe a libvirt domain. Create it with "bascule vm adopt ${name}"`
      : `${xml} describes the domain ${found}, not ${name}. Use the same name in both files`,
  );
}

/**
 * Edits a definition so that its TPM state persists, because libvirt deletes that of a transient
 * domain by default. Also adds a fixed UUID if there is none, because libvirt finds the state by
 * UUID.
 */
export async function withLastingTpm(text: string): Promise<string> {
  const domain = await parseRoot(text);
  const backend = emulatedTpm(domain);
  if (backend === undefined) return text;
  if (select(domain, "uuid").length === 0) {
    const name = select(domain, "name")[0]!;
    const uuid = createHash("sha256").update(name.text).digest("hex").slice(0, 32);
    return await withLastingTpm(edited(text, name, (own) => `${own}<uuid>${uuid}</uuid>`));
  }
  return edited(text, backend, (own) =>
    own.replace(/\spersistent_state\s*=\s*(["']).*?\1/, "")
      .replace("<backend", "<backend persistent_state='yes'"));
}
