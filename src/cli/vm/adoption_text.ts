/** The plan and the closing instructions of `bascule vm adopt`. */
import { basename } from "node:path";
import { defaultXml } from "../../config/groups/vm_resource.ts";
import { sourceText } from "../../resource/vm/disks.ts";
import { contentText } from "../../resource/vm/firmware_paths.ts";
import { flawsOfDriver } from "../../resource/vm/flaws.ts";
import type { Original } from "../../admin/persistent_domain.ts";

/** The conversion of one domain. */
export interface Adoption {
  readonly name: string;
  readonly host: string;
  readonly original: Original;
  /** The path and the content of the new XML file. */
  readonly xml: string;
  readonly text: string;
  /** The directory that receives the original. */
  readonly backup: string;
}

/** Describes what the command changes, and how to undo it. */
export function planLines({ name, host, original, xml, backup }: Adoption): string[] {
  const { files, disks, startsAtBoot } = original;
  return [
    `Plan for ${name} on ${host}:`,
    `  1. Save the original in ${backup}:`,
    "       the definition",
    ...files.map(({ what, path }) => `       the ${what} (${path})`),
    `  2. Create ${xml} with mode 0600, including any console password.`,
    `  3. Undefine the domain in libvirt${startsAtBoot ? ", which ends its start at boot" : ""}.`,
    ...disks.map(({ target, source }) => `Disk ${target} (${sourceText(source)}) is not changed.`),
    `To undo this, run "virsh define ${backup}/domain.xml"` +
    (startsAtBoot ? ` and "virsh autostart ${name}".` : "."),
    "If the cluster has run the guest by then, first remove the resource from its group.",
    // Undoing needs the saved firmware state, because a migration deletes the TPM state on this
    // host, and any newer state matches the copied disks instead of the original ones.
    ...files.map(({ what, path }) =>
      `To restore the original ${what}, run "install -D -m 600 ${backup}/${
        basename(path)
      } ${path}".`
    ),
  ];
}

/** Describes what the administrator must do before the cluster can run the guest. */
export function nextSteps({ name, host, original, xml }: Adoption): string[] {
  const { files, disks, hasFirmware } = original;
  const keys = [`kind = "vm"`, `name = "${name}"`];
  if (xml !== defaultXml(name)) keys.push(`xml = ${JSON.stringify(xml)}`);
  if (hasFirmware) keys.push('state = "volume:firmware"');
  const steps = [
    ...disks.filter(({ source }) => source.kind === "path").map(({ target }) =>
      `Unless all nodes can use disk ${target}, copy it to a volume and change it in ${xml}.`
    ),
    ...disks.flatMap((disk) => flawsOfDriver(disk).map((flaw) => `Disk ${disk.target} ${flaw}.`)),
    ...hasFirmware ? ['Add a volume of 8 MiB, such as "firmware", to the guest\'s group.'] : [],
    `Add the resource to the group: { ${keys.join(", ")} }`,
    ...files.length > 0
      ? [`Let the group prefer ${host}, which has the ${contentText(files)}.`]
      : [],
    'Run "bascule check --host", and then "bascule apply".',
  ];
  return ["", `${name} was adopted. Next:`, ...steps.map((step, at) => `  ${at + 1}. ${step}`)];
}
