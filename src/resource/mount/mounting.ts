/** Mounts a device: runs the configured file system check, and then mount(8). */
import { errorMessage } from "../../base/errors.ts";
import { isClusterFileSystem } from "../../config/lock_types.ts";
import type { MountResource } from "../../config/types.ts";
import { isBusyBox } from "../process/busybox.ts";
import { type CommandResult, runCommand } from "../process/child.ts";
import {
  checkProgress,
  type FileSystemTools,
  probeCommand,
  probedType,
  toolsOf,
} from "./file_systems.ts";
import { childEnvironment, operationOutput, type ResourceContext } from "../kind.ts";
import { outletsOf } from "../process/output/outlet.ts";
import { isAbsence } from "../process/program.ts";
import { stallTimeoutOf, withStallTimeout } from "./stall_timeout.ts";

/**
 * The interval between progress messages during a long check or journal replay, in milliseconds.
 */
const PROGRESS = 10_000;
/** A mount is abandoned if its disk has made no progress for this many milliseconds. */
const STALL_TIMEOUT_MS = 120_000;
/** The exit code of fsck(8) for an operational error, which does not mean that damage was found. */
const NOT_CHECKED = 8;

/** One attempt to mount a device. Its methods reject with the problem and its fix. */
export class Mounting {
  /** Whether mount(8) was killed, in which case the kernel may still complete the mount. */
  wasCutShort = false;
  /** Resolves when the last command has exited, which SIGKILL cannot enforce. */
  exited: Promise<unknown> = Promise.resolve();
  readonly #config: MountResource;
  readonly #context: ResourceContext;
  readonly #signal: AbortSignal;
  readonly #output: (line: string) => void;
  /** The progress of the running check, if it reports any. */
  #progress: string | null = null;

  constructor(config: MountResource, context: ResourceContext, signal: AbortSignal) {
    this.#config = config;
    this.#context = context;
    this.#signal = signal;
    this.#output = operationOutput(context, config.id);
  }

  /** Checks the file system according to the `fsck` setting. */
  async check(): Promise<void> {
    const { fsck, options = "", path, id } = this.#config;
    if (fsck === "never" || fsck === undefined && options.split(",").includes("ro")) return;
    const type = await this.#probe().catch((error) =>
      this.#config.type ??
        void this.#unchecked(`cannot determine the file system type: ${error.message}`)
    );
    // Other nodes may have it mounted, so a check would report damage where there is none.
    const tools = isClusterFileSystem(type) ? undefined : toolsOf(type);
    if (fsck === undefined) return tools?.preen && await this.#checkWith(tools.preen, tools);
    if (tools === undefined) {
      if (type) {
        this.#context.log(
          "warning",
          `${id}: skipping the check because bascule has no checker for ${type}`,
        );
      }
      return;
    }
    if (tools.preen === undefined) {
      // Mount and unmount first, because only the kernel can replay the journal of these types.
      await this.mount();
      const { code, text } = await this.#run(["umount", path], this.#signal);
      if (code !== 0) throw new Error(text);
    }
    await this.#checkWith(tools.check, tools);
  }

  /** Runs mount(8). */
  async mount(): Promise<void> {
    const { path, device, type = await this.#typeForBusyBox(), options } = this.#config;
    const command = [
      "mount",
      ...(type === undefined ? [] : ["-t", type]),
      ...(options === undefined ? [] : ["-o", options]),
      device,
      path,
    ];
    const said: string[] = [];
    this.wasCutShort = true;
    const { code, text } = await this.#runOnDisk(command, (line) => {
      said.push(line);
      this.#output(line);
    });
    this.wasCutShort = false;
    if (code === 0) return;
    // Look for the actual error, because the last line of output may be only a hint.
    const why = said.find((line) => line.startsWith("mount: "))?.replace(/\.$/, "") ?? text;
    throw new Error(await this.explain(why));
  }

  /** BusyBox's mount tries only the file systems whose kernel modules are already loaded. */
  async #typeForBusyBox(): Promise<string | undefined> {
    if (!await isBusyBox("mount")) return undefined;
    const type = await this.#probe().catch(() => undefined);
    return toolsOf(type) && type;
  }

  async #checkWith(command: readonly string[], tools: FileSystemTools): Promise<void> {
    const { device } = this.#config;
    const ended = await this.#run([...command, device], this.#signal, (line) => {
      const progress = checkProgress(line);
      if (progress === null) this.#output(line);
      else this.#progress = progress;
    }).catch((error) => isAbsence(error) ? null : Promise.reject(error));
    if (ended === null) {
      return this.#unchecked(`cannot find ${command[0]}. Install ${tools.package}`);
    }
    const isTooOld = ended.text.includes("newer version");
    if (ended.code === NOT_CHECKED || isTooOld) return this.#unchecked(ended.text);
    if (ended.code <= tools.maxSuccessCode) return;
    throw new Error(
      `its file system is damaged (${command[0]} exited with code ${ended.code}). To repair ` +
        "it, " +
        this.#repairAdvice(tools.repair),
    );
  }

  /** Handles a check that could not be run. This is only a warning, unless `fsck` is "always". */
  #unchecked(why: string): void {
    const { id, fsck } = this.#config;
    if (fsck === "always") throw new Error(`${why}. Fix that, or remove fsck = "always"`);
    this.#context.log("warning", `${id}: mounting without a file system check: ${why}`);
  }

  async #probe(): Promise<string | undefined> {
    const found: string[] = [];
    const command = probeCommand(this.#config.device);
    const { code, text } = await this.#runOnDisk(command, (line) => found.push(line));
    if (code !== 0 && found.length > 0) throw new Error(text);
    return found[0] && probedType(found[0]);
  }

  /** Extends a mount error with what the device contains, and with advice. */
  async explain(why: string): Promise<string> {
    const { device, type, volume, ocfs2, gfs2 } = this.#config;
    let seen: string | undefined;
    try {
      seen = await this.#probe();
    } catch (error) {
      const reason = errorMessage(error);
      return `${why}; cannot determine what the device contains: ${reason}`;
    }
    const disk = volume === undefined ? device : `volume ${volume}`;
    if (seen === undefined) {
      const make = volume === undefined
        ? `"mkfs.${type ?? "ext4"} ${device}" on ${this.#context.node}`
        : `"bascule volume format ${volume}"`;
      const repair = volume === undefined ? "" : `. Otherwise, run "bascule volume fsck ${volume}"`;
      return `blkid finds no file system on ${disk}. If it is new and holds no data, run ` +
        `${make}${repair}`;
    }
    const sees = `${why}; blkid finds ${seen} on ${disk}`;
    if ((ocfs2 ?? gfs2) !== undefined && !isClusterFileSystem(seen)) {
      return `${sees}, but only OCFS2 and GFS2 can be mounted on several nodes at once`;
    }
    if (gfs2 !== undefined && seen === type) {
      // The kernel remembers dlm_controld until its module is unloaded (`dlm_user_daemon_available`).
      return `${sees}. For details, run "dmesg". Each node needs a journal, which gfs2_jadd can add. ` +
        `If the service dlm has run on ${this.#context.node} since its boot, run "modprobe -r gfs2 dlm"`;
    }
    if (ocfs2 !== undefined && seen === type) {
      return `${sees}. For details, run "dmesg". The nodes must reach each other on TCP port ${ocfs2.port}, ` +
        "and the file system must be made for the o2cb stack with local heartbeat";
    }
    if (type !== undefined && type !== seen) return `${sees}. Correct the type setting`;
    const advice = this.#repairAdvice(toolsOf(seen)?.repair ?? [`fsck.${seen}`]);
    return `${sees}. For details, run "dmesg". If the file system is damaged, ${advice}`;
  }

  #repairAdvice(repair: readonly string[]): string {
    const { device, volume } = this.#config;
    if (volume !== undefined) return `run "bascule volume fsck ${volume}"`;
    return `run "${repair.join(" ")} ${device}" on ${this.#context.node}`;
  }

  /** Runs an I/O-bound command, and aborts it if the disk stops making progress. */
  #runOnDisk(command: readonly string[], onLine: (line: string) => void): Promise<CommandResult> {
    const run = (signal: AbortSignal) => this.#run(command, signal, onLine);
    const isFrozen = () => this.#context.leaseHolds?.() === false;
    const patience = stallTimeoutOf(this.#config, this.#context, STALL_TIMEOUT_MS);
    return withStallTimeout(this.#config.device, this.#signal, run, patience, isFrozen);
  }

  async #run(
    command: readonly string[],
    signal: AbortSignal,
    onLine = this.#output,
  ): Promise<CommandResult> {
    const { id } = this.#config;
    const began = performance.now();
    this.#progress = null;
    const timer = setInterval(() => {
      const seconds = Math.round((performance.now() - began) / 1000);
      const progress = this.#progress === null ? "" : `: ${this.#progress}`;
      this.#context.log(
        "info",
        `${id}: ${command[0]} has been running for ${seconds} s${progress}`,
      );
    }, PROGRESS);
    try {
      const environment = { ...childEnvironment(this.#context, id), LC_ALL: "C" };
      // The daemon of a FUSE mount may outlive this agent process, so it needs a persistent output
      // pipe.
      const outlets = outletsOf(this.#context, id);
      const options = { command, environment, onLine, outlets };
      return await runCommand(options, signal, (child) => this.exited = child.exited);
    } finally {
      clearInterval(timer);
    }
  }
}
