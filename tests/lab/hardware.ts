/**
 * The two kinds of guest. Both run Debian's kernels, and neither needs hardware virtualization.
 *
 * QEMU emulates a complete PC, including its clock and a watchdog card, or an arm64 machine. It
 * works on any host, but programs run about thirty times more slowly. User-mode Linux is a kernel
 * that runs as a process. Programs compute at full speed in it, but system calls and page faults
 * are expensive.
 *
 * @module
 */
import type { Image } from "./image.ts";

/** The virtual hardware of a guest. */
export interface Hardware {
  /** True for QEMU, and false for User-mode Linux. */
  readonly emulated: boolean;
  readonly name: string;
  readonly memoryMiB: number;
  /** The number of processors, by default 1. User-mode Linux always has one. */
  readonly processors?: number;
  /** The address (with its prefix length) and the tap device of each network interface. */
  readonly cards: readonly { readonly address: string; readonly tap: string }[];
  readonly image: Image;
  /** A read-only disk that all guests share as /usr/local/bin. */
  readonly programs: string;
  /** The host files that back /dev/vdc and the following devices. */
  readonly disks: readonly string[];
  /** The host directory for the guest's root disk overlay and its sockets. */
  readonly directory: string;
}

/** The kernel executable of Debian's user-mode-linux package. */
export const USER_MODE = "linux.uml";

/**
 * Whether User-mode Linux can boot on this processor. Linux 6.1 assumes a fixed size for the
 * processor's register state, which the AMX registers exceed.
 */
export function supportsUserMode(): boolean {
  return !/\bamx_tile\b/.test(Deno.readTextFileSync("/proc/cpuinfo"));
}

/** The machine that QEMU emulates for each architecture. */
export const EMULATORS = {
  // Instructions newer than Nehalem's cost more to emulate than they save.
  amd64: { program: "qemu-system-x86_64", machine: "q35", cpu: "Nehalem", console: "ttyS0" },
  // The processor of the Raspberry Pi 5, which supports pages of 16 KiB.
  arm64: { program: "qemu-system-aarch64", machine: "virt", cpu: "cortex-a76", console: "ttyAMA0" },
} as const;

/** Returns the command with which `Machine` boots the guest. */
export function commandOf(hardware: Hardware): string[] {
  return hardware.emulated ? qemu(hardware) : userMode(hardware);
}

/** Sends a command to the QEMU monitor, and waits until it is done. */
export async function control({ directory }: Hardware, command: "stop" | "cont"): Promise<void> {
  const monitor = await Deno.connect({ transport: "unix", path: `${directory}/monitor` });
  await monitor.write(new TextEncoder().encode(`${command}\n`));
  let said = "";
  // The monitor prints one prompt before the command and another after it.
  for await (const text of monitor.readable.pipeThrough(new TextDecoderStream())) {
    if ((said += text).split("(qemu)").length > 2) return;
  }
  throw new Error(`the machine ended before it could ${command}`);
}

function kernelArguments({ name, cards, image }: Hardware): string[] {
  const addresses = cards.map(({ address }) => `lab.address=${address}`);
  return ["quiet", "panic=1", "net.ifnames=0", `systemd.hostname=${name}`]
    .concat(addresses, image.kernelArguments ?? []);
}

function qemu(hardware: Hardware): string[] {
  const { memoryMiB, cards, image, programs, disks, directory } = hardware;
  const { program, machine, cpu, console } = EMULATORS[image.architecture];
  // Disable address randomization, because QEMU translates a library again for each load address.
  const quick = ["norandmaps", "mitigations=off", "cryptomgr.notests", "init_on_alloc=0"];
  const disk = (
    path: string,
    format = "raw",
  ) => ["-drive", `file=${path},format=${format},if=virtio`];
  return [
    program,
    ...["-accel", "tcg,tb-size=256", "-machine", machine, "-cpu", cpu, "-m", `${memoryMiB}`],
    ...["-smp", `${hardware.processors ?? 1}`],
    ...["-nodefaults", "-display", "none", "-device", "virtio-rng-pci", "-device", "i6300esb"],
    ...["-kernel", image.kernel, "-initrd", image.initrd, "-serial", "file:/dev/stderr"],
    ...["-append", [`console=${console}`, ...kernelArguments(hardware), ...quick].join(" ")],
    ...["-monitor", `unix:${directory}/monitor,server=on,wait=off`],
    ...["-chardev", "stdio,id=commands,signal=off", "-device", "virtio-serial-pci"],
    ...["-device", "virtserialport,chardev=commands"],
    ...disk(`${directory}/root.qcow2`, "qcow2"),
    ...[`${programs},readonly=on`, ...disks].flatMap((path) => disk(path)),
    ...cards.flatMap(({ address, tap }, index) => [
      ...["-netdev", `tap,id=net${index},ifname=${tap},script=no,downscript=no`],
      ...["-device", `virtio-net-pci,netdev=net${index},romfile=,mac=${hardwareAddress(address)}`],
    ]),
  ];
}

/**
 * Each system call in User-mode Linux switches between two processes of the host, which is much faster
 * if both run on the same processor. The guests are spread over the processors by their addresses.
 */
function processorOf({ cards }: Hardware): number {
  const [, mask] = /^Cpus_allowed:\s*(\S+)/m.exec(Deno.readTextFileSync("/proc/self/status"))!;
  const bits = [...BigInt(`0x${mask!.replaceAll(",", "")}`).toString(2)].reverse();
  const allowed = bits.flatMap((bit, processor) => bit === "1" ? [processor] : []);
  return allowed[parseInt(cards[0]!.address.split(".")[3]!) % allowed.length]!;
}

function userMode(hardware: Hardware): string[] {
  const { memoryMiB, cards, image, programs, disks, directory } = hardware;
  return [
    ...["taskset", "--cpu-list", `${processorOf(hardware)}`],
    // User-mode Linux keeps the guest's memory in a file in TMPDIR.
    ...["env", "TMPDIR=/dev/shm", ...image.userMode ?? [USER_MODE]],
    ...[`mem=${memoryMiB}M`, `uml_dir=${directory}`],
    ...[`initrd=${image.initrd}`, ...kernelArguments(hardware)],
    ...["con=null", "con0=null,fd:2", "ssl=null", "ssl0=fd:0,fd:1"],
    ...[`ubd0=${directory}/root.cow,${image.root}`, `ubd1r=${programs}`],
    ...disks.map((path, index) => `ubd${2 + index}=${path}`),
    ...cards.map(({ address, tap }, index) =>
      `eth${index}=tuntap,${tap},${hardwareAddress(address)}`
    ),
  ];
}

/** Derives a unique MAC address from an IPv4 address. */
function hardwareAddress(address: string): string {
  const bytes = address.replace(/\/.*/, "").split(".");
  return ["52:54", ...bytes.map((byte) => Number(byte).toString(16).padStart(2, "0"))].join(":");
}
