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

/** What a machine is made of. */
export interface Hardware {
  /** By QEMU; else it is User-mode Linux. */
  readonly emulated: boolean;
  readonly name: string;
  readonly memoryMiB: number;
  /** Default: 1. User-mode Linux always has one. */
  readonly processors?: number;
  /** Address with its prefix length, and tap device, of each network card. */
  readonly cards: readonly { readonly address: string; readonly tap: string }[];
  readonly image: Image;
  /** A disk that all may share, its /usr/local/bin. */
  readonly programs: string;
  /** Files of /dev/vdc and those after it. */
  readonly disks: readonly string[];
  /** For what it writes to its root disk, and its sockets. */
  readonly directory: string;
}

/** Where Debian's user-mode-linux has its kernel. */
export const USER_MODE = "linux.uml";

/** The machine that QEMU emulates for each architecture. */
export const EMULATORS = {
  // Newer instructions than Nehalem's are slower to emulate than they are useful.
  amd64: { program: "qemu-system-x86_64", machine: "q35", cpu: "Nehalem", console: "ttyS0" },
  // The processor of the Raspberry Pi 5, which supports pages of 16 KiB.
  arm64: { program: "qemu-system-aarch64", machine: "virt", cpu: "cortex-a76", console: "ttyAMA0" },
} as const;

/** What switches it on, as `Machine` wants it. */
export function commandOf(hardware: Hardware): string[] {
  return hardware.emulated ? qemu(hardware) : userMode(hardware);
}

/** Gives QEMU a command of its monitor, and waits until it is done. */
export async function control({ directory }: Hardware, command: "stop" | "cont"): Promise<void> {
  const monitor = await Deno.connect({ transport: "unix", path: `${directory}/monitor` });
  await monitor.write(new TextEncoder().encode(`${command}\n`));
  let said = "";
  // It prompts before the command and after it.
  for await (const text of monitor.readable.pipeThrough(new TextDecoderStream())) {
    if ((said += text).split("(qemu)").length > 2) return;
  }
  throw new Error(`the machine ended before it could ${command}`);
}

function kernelWords({ name, cards }: Hardware): string[] {
  const addresses = cards.map(({ address }) => `lab.address=${address}`);
  return ["quiet", "panic=1", "net.ifnames=0", `systemd.hostname=${name}`, ...addresses];
}

function qemu(hardware: Hardware): string[] {
  const { memoryMiB, cards, image, programs, disks, directory } = hardware;
  const { program, machine, cpu, console } = EMULATORS[image.architecture];
  // The emulator translates a library anew for each address that it is loaded to.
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
    ...["-append", [`console=${console}`, ...kernelWords(hardware), ...quick].join(" ")],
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
    // Its memory is a file there.
    ...["env", "TMPDIR=/dev/shm", ...image.userMode ?? [USER_MODE]],
    ...[`mem=${memoryMiB}M`, `uml_dir=${directory}`],
    ...[`initrd=${image.initrd}`, ...kernelWords(hardware)],
    ...["con=null", "con0=null,fd:2", "ssl=null", "ssl0=fd:0,fd:1"],
    ...[`ubd0=${directory}/root.cow,${image.root}`, `ubd1r=${programs}`],
    ...disks.map((path, index) => `ubd${2 + index}=${path}`),
    ...cards.map(({ address, tap }, index) =>
      `eth${index}=tuntap,${tap},${hardwareAddress(address)}`
    ),
  ];
}

/** One that is as unique as the IPv4 address. */
function hardwareAddress(address: string): string {
  const bytes = address.replace(/\/.*/, "").split(".");
  return ["52:54", ...bytes.map((byte) => Number(byte).toString(16).padStart(2, "0"))].join(":");
}
