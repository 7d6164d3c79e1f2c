/** Carries out the steps that write to a disk. Each one inspects the disk again first. */
import type { Config, VolumeConfig } from "../../../config/types.ts";
import { setFileSize } from "../../../disk/disk.ts";
import { createStore } from "../../../disk/store_file.ts";
import { createReplica, makeIfMissing } from "../../../disk/volume_create.ts";
import { syncFolderOf } from "../../../os/disk/durable_file.ts";
import { CommandError } from "../../base/exit.ts";
import { offsiteImageAt } from "../../volume/offsite_image.ts";
import { type FormatMark, inspectReplica } from "./disk_facts.ts";
import { makeFileSystem } from "./file_system.ts";
import { makeStateDirectory, recall, remember } from "./memory.ts";

/** Creates a store or a replica on the local node. */
export async function prepareDisk(
  config: Config,
  volume: VolumeConfig,
  node: string,
  action: "create-store" | "create-replica" | "format" | "adopt",
): Promise<void> {
  const replica = volume.replicas.find((each) => each.node === node)!;
  makeStateDirectory(config);
  if (action === "create-store") return void createStore(volume, replica.store!, false);
  const { disk } = await inspectReplica(config, volume, replica);
  const isAsPlanned = action === "adopt" ? "content" in disk : disk.holds === "nothing" ||
    action === "format" && disk.holds === "replica" && disk.use === "untouched";
  if (!isAsPlanned) {
    throw new CommandError(`${replica.disk} has changed since the plan was made, and was not used`);
  }
  if (action === "format") await format(config, volume, replica.disk);
  const mark = recall<FormatMark>(config, `format-${volume.name}`);
  // Force only overwrites what this command has itself written to a blank disk.
  const force = mark?.disk === replica.disk;
  createReplica(volume, node, { keepData: action !== "create-replica", force, offsiteImageAt });
  remember(config, `format-${volume.name}`, null);
}

async function format(config: Config, volume: VolumeConfig, disk: string): Promise<void> {
  remember(config, `format-${volume.name}`, { disk, done: false } satisfies FormatMark);
  makeIfMissing(disk, []);
  const { isFile, size } = Deno.statSync(disk);
  if (isFile && size < volume.size) setFileSize(disk, volume.size);
  if (isFile) syncFolderOf(disk);
  await makeFileSystem(config, volume, disk);
  remember(config, `format-${volume.name}`, { disk, done: true } satisfies FormatMark);
}
