/**
 * One emulated machine: a processor without help of the host's, a kernel of its own, disks, network cards,
 * and a port through which a test runs commands in it.
 *
 * @module
 */
import { must as mustRun, type Outcome } from "../e2e/network.ts";
import type { Image } from "./image.ts";
import { Machine } from "./machine.ts";
import { dirname } from "node:path";

/** Longest that a guest may take for one command, its boot included, milliseconds: it is slow. */
const PATIENCE = 300_000;

/** What a machine is made of. */
export interface GuestPlan {
  readonly name: string;
  readonly memoryMiB: number;
  /** Address with its prefix length, and socket of the switch's cable, for each network card. */
  readonly cards: readonly { readonly address: string; readonly cable: string }[];
  /** Bytes of a disk /dev/vdc; 0: none. */
  readonly disk: number;
  /** It has /dev/vdd of the same size. */
  readonly spareDisk: boolean;
}

/** A guest. What is on its disks outlives its power. */
export class Guest {
  readonly name: string;
  readonly #plan: GuestPlan;
  readonly #directory: string;
  readonly #image: Image;
  readonly #programs: string;
  #machine: Machine | null = null;

  private constructor(plan: GuestPlan, directory: string, image: Image, programs: string) {
    this.name = plan.name;
    this.#plan = plan;
    this.#directory = directory;
    this.#image = image;
    this.#programs = programs;
  }

  /** Makes its disks in `directory`. `programs` is a disk that all may share, its /usr/local/bin. */
  static async create(
    plan: GuestPlan,
    directory: string,
    image: Image,
    programs: string,
  ): Promise<Guest> {
    await Deno.mkdir(directory);
    const root = ["-f", "qcow2", "-F", "raw", "-b", image.root, `${directory}/root.qcow2`];
    await mustRun(["qemu-img", "create", "-q", ...root]);
    for (const disk of [`${directory}/data.img`, `${directory}/spare.img`]) {
      await Deno.writeFile(disk, new Uint8Array());
      await Deno.truncate(disk, plan.disk);
    }
    return new Guest(plan, directory, image, programs);
  }

  /** Switches it on. The first command waits until it has booted. */
  async powerOn(): Promise<void> {
    if (this.#machine !== null) throw new Error(`${this.name} has power already`);
    this.#machine = await Machine.start(this.#directory, this.#hardware());
  }

  /** Cuts its power, if it has any. */
  async powerCut(): Promise<void> {
    await this.#machine?.kill();
    this.#machine = null;
  }

  /** Shuts it down as an operator would; rejects if the power has to be cut. */
  async shutDown(): Promise<void> {
    const machine = this.#running;
    // The answer may not come any more.
    machine.run("systemctl --no-block start poweroff.target").catch(() => {});
    const timer = setTimeout(() => void machine.kill(), PATIENCE);
    await machine.off();
    clearTimeout(timer);
    this.#machine = null;
    if (!this.console.includes("Power down")) throw new Error(`${this.name} did not shut down`);
  }

  /** The file of this machine that is its /dev/vdc. */
  get disk(): string {
    return `${this.#directory}/data.img`;
  }

  /** The machine stands still, its clocks too, until {@linkcode resume}. */
  async pause(): Promise<void> {
    await this.#running.control("stop");
  }

  /** Undoes {@linkcode pause}. */
  async resume(): Promise<void> {
    await this.#running.control("cont");
  }

  /** Runs a line of bash in it to its end. */
  async run(command: string, patience = PATIENCE): Promise<Outcome> {
    const late = Promise.withResolvers<never>();
    const timer = setTimeout(() => {
      const end = this.console.split("\n").slice(-15).join("\n");
      late.reject(
        new Error(
          `${this.name}: no end in ${patience / 1000} s: ${command}\n--- its console\n${end}`,
        ),
      );
    }, patience);
    try {
      return await Promise.race([this.#running.run(command), late.promise]);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Runs a line of bash that must succeed; gives its standard output. */
  async must(command: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(command);
    if (code !== 0) {
      throw new Error(`${this.name}: ${command}: exit code ${code}: ${stdout}${stderr}`);
    }
    return stdout;
  }

  /** Writes a file in it. */
  async write(path: string, text: string, umask = "022"): Promise<void> {
    await this.must(
      `[ -d ${dirname(path)} ] || mkdir -p ${dirname(path)}; ` +
        `umask ${umask}; printf %s '${text.replaceAll("'", "'\\''")}' >${path}`,
    );
  }

  /** What its kernel said since the power came. */
  get console(): string {
    return Deno.readTextFileSync(`${this.#directory}/console`);
  }

  get #running(): Machine {
    if (this.#machine === null) throw new Error(`${this.name} has no power`);
    return this.#machine;
  }

  /** Arguments of QEMU. Nehalem: newer instructions are slower to emulate than they are of use. */
  #hardware(): string[] {
    const { name, memoryMiB, cards } = this.#plan;
    const kernel = ["console=ttyS0", "quiet", "panic=1", "mitigations=off", "net.ifnames=0"]
      .concat([
        // The emulator translates a library anew for each address that it is loaded to.
        "norandmaps",
        "cryptomgr.notests",
        "init_on_alloc=0",
        `systemd.hostname=${name}`,
        ...cards.map(({ address }) => `lab.address=${address}`),
      ]);
    const disk = (
      path: string,
      format: string,
    ) => ["-drive", `file=${path},format=${format},if=virtio`];
    return [
      ...["-accel", "tcg,tb-size=256", "-machine", "q35", "-cpu", "Nehalem", "-m", `${memoryMiB}`],
      ...["-nodefaults", "-display", "none", "-device", "virtio-rng-pci", "-device", "i6300esb"],
      ...["-kernel", this.#image.kernel, "-initrd", this.#image.initrd],
      ...["-append", kernel.join(" "), "-serial", `file:${this.#directory}/console`],
      ...disk(`${this.#directory}/root.qcow2`, "qcow2"),
      ...disk(`${this.#programs},readonly=on`, "raw"),
      ...disk(`${this.#directory}/data.img`, "raw"),
      ...(this.#plan.spareDisk ? disk(`${this.#directory}/spare.img`, "raw") : []),
      ...cards.flatMap(({ address, cable }, index) => [
        ...["-netdev", `stream,id=net${index},server=off,addr.type=unix,addr.path=${cable}`],
        ...[
          "-device",
          `virtio-net-pci,netdev=net${index},romfile=,mac=${hardwareAddress(address)}`,
        ],
      ]),
    ];
  }
}

/** One that is as unique as the IPv4 address. */
function hardwareAddress(address: string): string {
  const bytes = address.replace(/\/.*/, "").split(".");
  return ["52:54", ...bytes.map((byte) => Number(byte).toString(16).padStart(2, "0"))].join(":");
}
