/**
 * Creates, repairs and grows the file system of a volume. The tools run on the volume's device, so
 * everything that they write is replicated.
 */
import { Buffer } from "node:buffer";
import { locateVolume } from "../../api/volume_location.ts";
import { waitFor } from "../../api/wait.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Interactive, Terminal } from "../../base/terminal.ts";
import { usersOf } from "../../config/constraints/shared.ts";
import { mountOf } from "../../config/groups/mounts.ts";
import { isClusterFileSystem } from "../../config/lock_types.ts";
import { type ConfigSelection, findVolume, openConfig } from "../../config/selection.ts";
import { formatSize } from "../../config/syntax/units.ts";
import type { Config } from "../../config/types.ts";
import { readAttribute } from "../../disk/block_device.ts";
import { BLANK_CHECK_BYTES, readAt, signaturesOf } from "../../disk/disk_content.ts";
import { mountTable } from "../../os/disk/mount_table.ts";
import {
  FILE_SYSTEMS,
  journalOptions,
  maxSuccessCodeOf,
  probeCommand,
  probedType,
  toolsOf,
} from "../../resource/mount/file_systems.ts";
import { configureO2cb, provideToolLocks, stopHeartbeats } from "../../resource/mount/o2cb.ts";
import { withUnmountedDevice } from "./device.ts";

/** How long to wait for the kernel's device to report the volume's new size. */
const GROWTH_TIMEOUT_MS = 60_000;

type Options = ConfigSelection & Interactive & {
  readonly volume: string;
  readonly yes: boolean | undefined;
};

/** Creates a file system after confirmation. Existing data is overwritten only with `force`. */
export async function runVolumeFormat(
  options: Options & { readonly type: string | undefined; readonly force: boolean | undefined },
): Promise<number> {
  const { terminal } = options;
  const config = openConfig(options);
  const { name, size } = findVolume(config, options.volume);
  const mount = mountOf(config.groups, name);
  const type = options.type ?? mount?.type ?? "ext4";
  const tools = toolsOf(FILE_SYSTEMS.find((each) => each === type));
  if (tools === undefined || type !== (mount?.type ?? type)) {
    const fix = tools
      ? "Omit --type, or change the type in the configuration file"
      : `Set the type to ${FILE_SYSTEMS.join(" or ")}`;
    const text = `${config.file}: ${mount?.id} has type = "${mount?.type}". ${fix}`;
    throw new CommandError(text, EXIT.usage);
  }
  if (isClusterFileSystem(type) && mount?.[type] === undefined) {
    throw new CommandError(
      `${config.file}: ${type.toUpperCase()} requires that volume ${name} has shared = true, and ` +
        `that a group with everywhere = true mounts it with type = "${type}"`,
      EXIT.usage,
    );
  }
  const journals = journalOptions(type, usersOf(config.groups, name).length);
  await withUnmountedDevice(config, name, terminal, async (device, stillOurs) => {
    if (options.force !== true) await refuseContent(name, device);
    const question = `Format volume ${name} (${formatSize(size)}) as ${type}? This DESTROYS its ` +
      "data on all replicas.";
    terminal.confirm(question, options.yes === true);
    await stillOurs();
    await runTool([...tools.make, ...journals, device], tools.package);
    const where = mount ? `; its mount point is ${mount.path}` : "";
    terminal.printLine(`volume ${name}: formatted as ${type}${where}`);
  });
  return EXIT.done;
}

async function refuseContent(name: string, device: string): Promise<void> {
  const content = signaturesOf(device, sizeOf(device)).join(" and ") || await typeOn(device);
  if (content !== "") {
    throw new CommandError(
      `volume ${name} already holds ${content}, so it was not formatted. To DESTROY that ` +
        "data on all replicas, add --force",
    );
  }
  const beginning = readAt(device, 0, BLANK_CHECK_BYTES);
  if (Buffer.alloc(beginning.length).equals(beginning)) return;
  throw new CommandError(
    `volume ${name} holds unrecognized data, so it was not formatted. If it had a file ` +
      `system, run "bascule volume fsck ${name}". If it is a new volume on a used or encrypted ` +
      "disk, add --force, which DESTROYS that data on all replicas",
  );
}

/** Runs the repair program of the file system, or the given one. */
export async function runVolumeFsck(
  options: Options & { readonly program: readonly string[] },
): Promise<number> {
  const { terminal } = options;
  const config = openConfig(options);
  const { name } = findVolume(config, options.volume);
  await withUnmountedDevice(config, name, terminal, async (device) => {
    await using _locks = await clusterLocks(config, name, device);
    const [program] = options.program;
    if (program !== undefined) {
      return await runTool([...options.program, device], "it", maxSuccessCodeOf(program));
    }
    // Fall back to the configured type, because the first superblock may be damaged.
    const type = await typeOn(device) || mountOf(config.groups, name)?.type;
    const tools = toolsOf(type);
    if (tools === undefined) {
      throw new CommandError(
        `volume ${name} holds ${type || "no recognizable file system"}. Specify the repair ` +
          `program, for example: "bascule volume fsck ${name} -- e2fsck -f"`,
      );
    }
    const answers = options.yes === true && tools.yes !== undefined ? [tools.yes] : [];
    await runTool([...tools.repair, ...answers, device], tools.package, tools.maxSuccessCode);
    terminal.printLine(`volume ${name}: the file system is clean`);
  });
  return EXIT.done;
}

/**
 * Returns a function that grows the file system once the volume has its new size.
 *
 * @throws {CommandError} if this node cannot grow the file system, so that the volume is not
 * resized either
 */
export async function planGrowth(
  config: Config,
  name: string,
  terminal: Terminal,
): Promise<() => Promise<void>> {
  const { device, group, node } = await locateVolume(config, name);
  const mount = (await mountTable()).find(({ source }) => source === device);
  const tools = toolsOf(mount?.type);
  if (device === undefined || mount === undefined || tools === undefined) {
    const fix = mount === undefined && (group.owner ?? node) !== node
      ? `Run this command on ${group.owner}`
      : "Omit --filesystem";
    throw new CommandError(
      `nothing was done, because volume ${name} is not mounted on ${node} as ` +
        `${FILE_SYSTEMS.join(" or ")}. ${fix}`,
    );
  }
  return async () => {
    const { size } = findVolume(config, name);
    await waitFor(100, (waited) => {
      if (sizeOf(device) >= size) return true;
      if (waited < GROWTH_TIMEOUT_MS) return undefined;
      throw new CommandError(
        `${device} did not grow within ${GROWTH_TIMEOUT_MS / 1000} s. Check ` +
          '"bascule events", then run the command again',
      );
    });
    await using _locks = await clusterLocks(config, name, device);
    await runTool(tools.grow(device, mount.path), tools.package);
    terminal.printLine(
      `volume ${name}: ${mount.type} on ${mount.path} was grown to ${formatSize(size)}`,
    );
  };
}

/**
 * Sets up the o2cb cluster that the OCFS2 tools need, or returns null for other file systems. The
 * result must be disposed of, because a tool that is killed leaves its disk heartbeat running.
 */
async function clusterLocks(
  config: Config,
  name: string,
  device: string,
): Promise<AsyncDisposable | null> {
  const settings = mountOf(config.groups, name)?.ocfs2;
  if (settings === undefined) return null;
  const { node } = await locateVolume(config, name);
  if (!settings.nodes.some((each) => each.name === node)) {
    throw new CommandError(
      `${node} needs a number to run the OCFS2 tools. Add it to nodes in [ocfs2]`,
    );
  }
  const { signal } = new AbortController();
  await configureO2cb(settings, node, signal).then(() => provideToolLocks(signal)).catch(
    (error) => {
      throw new CommandError(`cannot start o2cb on ${node}: ${error.message}`);
    },
  );
  // A refusal is normal while the file system is mounted, and its stop then ends the heartbeat.
  return { [Symbol.asyncDispose]: () => stopHeartbeats(name, device, signal, () => {}) };
}

function sizeOf(device: string): number {
  return Number(readAttribute(device.replace("/dev/", "/sys/block/"), "size") ?? 0) * 512;
}

/** Returns the file system type that blkid(8) detects, or "" if it detects none. */
async function typeOn(device: string): Promise<string> {
  const { stdout } = await spawn(probeCommand(device), "util-linux", "piped").output();
  return probedType(new TextDecoder().decode(stdout).trim());
}

async function runTool(
  command: readonly string[],
  from: string,
  maxSuccessCode = 0,
): Promise<void> {
  const { code } = await spawn(command, from, "inherit").status;
  if (code > maxSuccessCode) {
    throw new CommandError(`${command[0]} exited with code ${code}. See its output above`);
  }
}

function spawn(
  [program = "", ...args]: readonly string[],
  from: string,
  stdout: "piped" | "inherit",
): Deno.ChildProcess {
  try {
    return new Deno.Command(program, { args, stdout }).spawn();
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new CommandError(`${program} was not found. Install ${from} on both data nodes`);
  }
}
