/** Determines which NBD devices belong to one volume of one agent, and which are free. */
import { statePath } from "../base/state_entries.ts";
import { bootId } from "../os/clock.ts";
import { readAttribute } from "./block_device.ts";

/**
 * Identifies a volume of this agent among all volumes on the same kernel, including those in
 * containers.
 */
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

/**
 * Recognizes a volume's devices by the backend identifier that the kernel stores for each device.
 */
export class DeviceOwner {
  /** The identifier that is passed to the kernel when a device is connected. */
  readonly backend: string;
  readonly #file: string;
  readonly #sysfs: string;

  constructor({ cluster, node, state, volume }: DeviceIdentity, sysfs = "/sys/block") {
    this.backend = `bascule:${cluster}:${node}:${state}:${volume}`;
    this.#file = statePath(state, `device-${volume}`);
    this.#sysfs = sysfs;
  }

  /**
   * Returns "us" if this volume connected the device, a description of any other owner, or null if
   * it is free. A device keeps its owner until its last user closes it.
   */
  of(index: number): string | null {
    const pid = this.#attribute(index, "pid");
    if (pid === undefined) return null;
    const backend = this.#attribute(index, "backend") ?? this.#remembered(index, pid);
    if (backend === this.backend) return "us";
    if (backend) return backend;
    const program = readAttribute(`/proc/${pid}`, "comm");
    return `process ${pid}${program === undefined ? "" : ` (${program})`}`;
  }

  /** The devices that this or a previous agent process has connected for the volume. */
  own(): number[] {
    return [...Deno.readDirSync(this.#sysfs)].filter(({ name }) => /^nbd\d+$/.test(name))
      .map(({ name }) => indexOf(`/dev/${name}`)).filter((index) => this.of(index) === "us");
  }

  /** The first free device that is not in `spared`. The kernel creates it if necessary. */
  free(spared: readonly number[]): number {
    let index = 0;
    while (spared.includes(index) || this.of(index) !== null) index++;
    return index;
  }

  /**
   * Records a newly connected device in a file, because kernels before 5.14 store no backend
   * identifier.
   */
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
