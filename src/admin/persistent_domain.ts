/** Reads and removes a domain that is defined in libvirt, without losing any of its state. */
import { type Disk, disksOf, located } from "../resource/vm/disks.ts";
import { virsh } from "../resource/vm/domain.ts";
import { ifMissing, putFile } from "../resource/vm/firmware/files.ts";
import { type StateFile, stateFilesOf } from "../resource/vm/firmware_paths.ts";
import { parseRoot, select } from "../resource/vm/xml.ts";

/** A domain as it was before its adoption. */
export interface Original {
  /** The definition, including the passwords of its consoles. */
  readonly text: string;
  readonly startsAtBoot: boolean;
  readonly disks: readonly Disk[];
  /** Whether the domain has an emulated TPM or UEFI variables, even if it has never run. */
  readonly hasFirmware: boolean;
  readonly files: readonly (StateFile & { readonly bytes: Uint8Array })[];
}

/** Rejects if the domain has state that a transient domain cannot keep. */
export async function inspectDomain(name: string, signal: AbortSignal): Promise<Original> {
  const info = await virsh(["dominfo", name], signal);
  const field = (key: string) => new RegExp(`^${key}: +(.*)`, "m").exec(info)?.[1];
  if (field("Persistent") !== "yes") {
    throw new Error("it is a transient domain, which the cluster may already be running");
  }
  if (field("State") !== "shut off") {
    throw new Error(`it is ${field("State")}. Run "virsh shutdown ${name}" first`);
  }
  if (field("Managed save") === "yes") {
    throw new Error(`its saved memory would be lost. Run "virsh start ${name}", and shut it down`);
  }
  for (const kind of ["snapshot", "checkpoint"]) {
    const names = await virsh([`${kind}-list`, name, "--name"], signal);
    if (names === "") continue;
    throw new Error(
      `libvirt would forget its ${kind}s (${names.replaceAll("\n", ", ")}). Remove them with ` +
        `"virsh ${kind}-delete" first`,
    );
  }
  const text = `${await virsh(["dumpxml", name, "--inactive", "--security-info"], signal)}\n`;
  const domain = await parseRoot(text);
  const found = select(domain, "name")[0]?.text;
  if (found !== name) throw new Error(`specify the domain by its name, which is ${found}`);
  const [possible, files] = [stateFilesOf(domain), [] as Original["files"][number][]];
  for (const file of possible) {
    const bytes = await Deno.readFile(file.path).catch(ifMissing);
    if (bytes !== undefined) files.push({ ...file, bytes });
  }
  const disks = await Promise.all(disksOf(domain).map((disk) => located(disk, signal)));
  const startsAtBoot = field("Autostart") === "enable";
  return { text, startsAtBoot, disks, hasFirmware: possible.length > 0, files };
}

/** Removes the definition from libvirt. The disks and the firmware state remain. */
export async function undefine(
  name: string,
  { files }: Original,
  signal: AbortSignal,
): Promise<void> {
  // Before version 8.9, libvirt has no such option and deletes the TPM state.
  const keepTpm = (await virsh(["help", "undefine"], signal)).match(/--keep-tpm/) ?? [];
  await virsh(["undefine", name, "--keep-nvram", ...keepTpm], signal);
  for (const { path, bytes } of files) {
    if (!await Deno.stat(path).catch(ifMissing)) await putFile(path, bytes);
  }
}
