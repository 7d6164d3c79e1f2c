/** Builds and describes the guest in `uefi_guest.c`. */
import { must } from "../../e2e/network.ts";

/** Compiles the guest to a UEFI application. */
export async function buildUefiGuest(path: string): Promise<void> {
  const flags = "-c -std=gnu11 -O1 -ffreestanding -fpie -fno-stack-protector -fno-ident " +
    "-fno-asynchronous-unwind-tables -mno-red-zone -mgeneral-regs-only";
  const object = `${path}.o`;
  await must(["cc", ...flags.split(" "), `${import.meta.dirname}/uefi_guest.c`, "-o", object]);
  await must(["ld", ..."-m i386pep --subsystem 10 -s -e run -o".split(" "), path, object]);
  await Deno.remove(object);
}

/** A domain as an administrator would define it, which leaves the paths of its state to libvirt. */
export function uefiDomain(kernel: string, console: string): string {
  return `<domain type='qemu'>
  <name>guest</name>
  <memory unit='MiB'>96</memory>
  <os firmware='efi'><type arch='x86_64' machine='pc'>hvm</type><kernel>${kernel}</kernel></os>
  <features><acpi/></features>
  <devices>
    <tpm model='tpm-tis'><backend type='emulator' version='2.0'/></tpm>
    <serial type='file'><source path='${console}' append='on'/></serial>
    <graphics type='vnc' passwd='secret'><listen type='none'/></graphics>
    <video><model type='none'/></video>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>`;
}
