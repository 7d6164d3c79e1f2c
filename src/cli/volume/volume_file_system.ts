/**
 * `bascule volume format` and `bascule volume fsck`, and the growth of a file system. Their programs work on the
 * volume's device, so that both replicas get what they write.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { choice, string } from "@optique/core/valueparser";
import { readAttribute } from "../../agent/disk/block_device.ts";
import { readAt, signaturesOf } from "../../agent/disk/disk_content.ts";
import { mountOf } from "../../config/groups/mounts.ts";
import type { Config } from "../../config/types.ts";
import { formatSize } from "../../config/syntax/units.ts";
import {
  FILE_SYSTEMS,
  probeCommand,
  soundCodeOf,
  toolsOf,
} from "../../resource/mount/file_systems.ts";
import { mountTable } from "../../resource/mount/mount_table.ts";
import { pause } from "../../resource/process/process_group.ts";
import { confirm } from "../operate/by_hand.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { type GlobalOptions, openConfig } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { findVolume } from "./volume.ts";
import { placeOf, withUnmountedDevice } from "./volume_device.ts";

/** How long the kernel may take to learn a volume's new size, milliseconds. */
const GROWTH_PATIENCE = 60_000;
/** Every file system has more than its superblock within so many bytes. */
const BEGINNING = 32 << 20;

const volumeArgument = argument(volumeName, {
  description: message`A volume of the configuration.`,
});

/** The command `volume format`. */
export const volumeFormatCommand = defineCommand(
  "format",
  message`Make the file system of a new volume: once, on one server, while the agents run.`,
  object({
    volume: volumeArgument,
    type: optional(option("--type", choice(FILE_SYSTEMS), {
      description: message`ext4, xfs or btrfs. Default: the type of its mount, else ext4.`,
    })),
    force: optional(option("--force", {
      description: message`Whatever the volume holds, unless that is mounted. It is lost.`,
    })),
    yes: optional(option("--yes", { description: message`Do not ask.` })),
  }),
  runVolumeFormat,
);

/** The command `volume fsck`. */
export const volumeFsckCommand = defineCommand(
  "fsck",
  message`Repair the file system of a volume whose group does not start for its damage.`,
  object({
    volume: volumeArgument,
    yes: optional(option("--yes", { description: message`Answer yes to all that e2fsck asks.` })),
    program: multiple(argument(string({ metavar: "PROGRAM" }), {
      description:
        message`After --: what to run in place of the usual; the device is its last word.`,
    })),
  }),
  runVolumeFsck,
);

type Options = GlobalOptions & { readonly volume: string; readonly yes: boolean | undefined };

async function runVolumeFormat(
  options: Options & { readonly type: string | undefined; readonly force: boolean | undefined },
): Promise<number> {
  const config = openConfig(options);
  const { name, size } = findVolume(config, options.volume);
  const mount = mountOf(config.groups, name);
  const type = options.type ?? mount?.type ?? "ext4";
  const tools = toolsOf(FILE_SYSTEMS.find((each) => each === type));
  if (tools === undefined || type !== (mount?.type ?? type)) {
    const mend = tools ? "leave out --type, or mend that" : `write ${FILE_SYSTEMS.join(" or ")}`;
    const text = `${config.file}: ${mount?.id} has type = "${mount?.type}"; ${mend}`;
    throw new CommandError(text, EXIT.usage);
  }
  await withUnmountedDevice(config, name, async (device, stillOurs) => {
    if (options.force !== true) await refuseContent(name, device);
    const question = `Make ${type} on volume ${name}, ${formatSize(size)}? ` +
      "What it holds is lost on all its replicas.";
    confirm(question, options.yes === true);
    await stillOurs();
    await runTool([...tools.make, device], tools.package);
    printLine(`volume ${name}: ${type} made${mount ? `; its mount point is ${mount.path}` : ""}`);
  });
  return EXIT.done;
}

async function refuseContent(name: string, device: string): Promise<void> {
  const content = signaturesOf(device, sizeOf(device)).join(" and ") || await typeOn(device);
  if (content !== "") {
    throw new CommandError(
      `volume ${name} holds ${content}: leave it as it is, or say --force to lose it`,
    );
  }
  const beginning = readAt(device, 0, BEGINNING);
  if (Buffer.alloc(beginning.length).equals(beginning)) return;
  throw new CommandError(
    `volume ${name} holds data of no known kind: if it had a file system, say bascule volume ` +
      `fsck ${name}; if it is new, on a used or encrypted disk, say --force`,
  );
}

async function runVolumeFsck(
  options: Options & { readonly program: readonly string[] },
): Promise<number> {
  const config = openConfig(options);
  const { name } = findVolume(config, options.volume);
  await withUnmountedDevice(config, name, async (device) => {
    const [program] = options.program;
    if (program !== undefined) {
      return await runTool([...options.program, device], "it", soundCodeOf(program));
    }
    // Its first superblock may be what is damaged.
    const type = await typeOn(device) || mountOf(config.groups, name)?.type;
    const tools = toolsOf(type);
    if (tools === undefined) {
      throw new CommandError(
        `volume ${name} shows ${
          type || "no file system"
        }; name the program that repairs it, as in ` +
          `bascule volume fsck ${name} -- e2fsck -f`,
      );
    }
    const answers = options.yes === true && tools.preen !== undefined ? ["-y"] : [];
    await runTool([...tools.repair, ...answers, device], tools.package, tools.sound);
    printLine(`volume ${name}: its file system is sound`);
  });
  return EXIT.done;
}

/**
 * Gives what enlarges the file system of a volume once that has its new size.
 *
 * @throws {CommandError} if that could not be done on this node: nothing is to grow then
 */
export async function planGrowth(config: Config, name: string): Promise<() => Promise<void>> {
  const { device, group, node } = await placeOf(config, name);
  const mount = (await mountTable()).find(({ source }) => source === device);
  const tools = toolsOf(mount?.type);
  if (device === undefined || mount === undefined || tools === undefined) {
    const mend = mount === undefined && (group.owner ?? node) !== node
      ? `say this on ${group.owner}`
      : "leave out --filesystem";
    throw new CommandError(
      `nothing was done: volume ${name} is not mounted here as ${
        FILE_SYSTEMS.join(" or ")
      }; ${mend}`,
    );
  }
  return async () => {
    const { size } = findVolume(config, name);
    for (const end = performance.now() + GROWTH_PATIENCE; sizeOf(device) < size; await pause(100)) {
      if (performance.now() < end) continue;
      throw new CommandError(`${device} has not grown; see bascule events, and say this again`);
    }
    await runTool(tools.grow(device, mount.path), tools.package);
    printLine(`volume ${name}: ${mount.type} on ${mount.path} has ${formatSize(size)}`);
  };
}

function sizeOf(device: string): number {
  return Number(readAttribute(device.replace("/dev/", "/sys/block/"), "size") ?? 0) * 512;
}

/** Empty: blkid(8) knows nothing of what is there. */
async function typeOn(device: string): Promise<string> {
  const { stdout } = await spawn(probeCommand(device), "util-linux", "piped").output();
  return new TextDecoder().decode(stdout).trim();
}

async function runTool(command: readonly string[], from: string, sound = 0): Promise<void> {
  const { code } = await spawn(command, from, "inherit").status;
  if (code > sound) throw new CommandError(`${command[0]} exited with code ${code}: see above`);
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
    throw new CommandError(`there is no ${program}; install ${from}, on both servers`);
  }
}
