/** Determines which NBD devices belong to one volume of one agent, and which are free. */
import { bootId } from "../../os/clock.ts";
import { readAttribute } from "../../disk/block_device.ts";

/** What tells a volume of this agent from all others on one kernel, those in containers included. */
export interface DeviceIdentity {
  readonly cluster: string;
  readonly node: string;
  /** The agent's state directory. */
  readonly state: string;
  readonly volume: string;
}

/** The N of `/dev/nbdN`. */
export function indexOf(path: string): number {
  return Number(path.slice("/dev/nbd".length));
}

/** Knows its devices again by the name that the kernel keeps with them. */
export class DeviceOwner {
  /** For the kernel. */
  readonly backend: string;
  readonly #file: string;
  readonly #sysfs: string;

  constructor({ cluster, node, state, volume }: DeviceIdentity, sysfs = "/sys/block") {
    this.backend = `bascule:${cluster}:${node}:${state}:${volume}`;
    this.#file = `${state}/device-${volume}`;
    this.#sysfs = sysfs;
  }

  /** Who has connected a device, until its last user has closed it: null, "us", or words for another. */
  of(index: number): string | null {
    const pid = this.#attribute(index, "pid");
    if (pid === undefined) return null;
    const backend = this.#attribute(index, "backend") ?? this.#remembered(index, pid);
    if (backend === this.backend) return "us";
    if (backend) return backend;
    const program = readAttribute(`/proc/${pid}`, "comm");
    return `process ${pid}${program === undefined ? "" : ` (${program})`}`;
  }

  /** The devices that this run or an earlier one has connected. */
  own(): number[] {
    return [...Deno.readDirSync(this.#sysfs)].filter(({ name }) => /^nbd\d+$/.test(name))
      .map(({ name }) => indexOf(`/dev/${name}`)).filter((index) => this.of(index) === "us");
  }

  /** The first device that nobody has connected, other than these. The kernel makes it if need be. */
  free(spared: readonly number[]): number {
    let index = 0;
    while (spared.includes(index) || this.of(index) !== null) index++;
    return index;
  }

  /** Notes a device that was just connected: kernels before 5.14 keep no name with it. */
  remember(index: number): void {
    const pid = this.#attribute(index, "pid");
    if (this.#attribute(index, "backend") !== undefined || pid === undefined) return;
    Deno.writeTextFileSync(this.#file, `${bootId()} ${index} ${pid}`);
  }

  #remembered(index: number, pid: string): string | undefined {
    try {
      const ours = Deno.readTextFileSync(this.#file) === `${bootId()} ${index} ${pid}`;
      return ours ? this.backend : undefined;
    } catch {
      return undefined;
    }
  }

  #attribute(index: number, name: string): string | undefined {
    return readAttribute(`${this.#sysfs}/nbd${index}`, name);
  }
}
