/** Carries out the orders that need no state of the session. */
import { askForced } from "../../../api/forced_command.ts";
import { CommandError } from "../../../base/exit.ts";
import type { Interactive } from "../../../base/terminal.ts";
import { mountOf } from "../../../config/groups/mounts.ts";
import { type ConfigSelection, findVolume } from "../../../config/selection.ts";
import { writeFileAtomically } from "../../../os/disk/durable_file.ts";
import { toolsOf } from "../../../resource/mount/file_systems.ts";
import { forgetRunningConfig } from "../../../revisions/running_config.ts";
import { type NodeFile, RevisionStore } from "../../../revisions/store.ts";
import { runRestart } from "../../restart/restart.ts";
import { runVolumeResize } from "../../volume/resize.ts";
import { followConfig, releaseAccount } from "../../witness_account/confine.ts";
import type { Order } from "../requests.ts";
import { controlAgent } from "./agent_service.ts";
import { eraseDisk, prepareDisk, restoreDisk } from "./disk_work.ts";
import { dissolveReplica, forgetCluster } from "./dissolution.ts";
import { remember, rememberApplied } from "./memory.ts";
import { createMountPoint } from "./mount_points.ts";
import {
  disownCopy,
  finishCopy,
  forgetCopies,
  markAdoption,
  removeUnneededGates,
  returnData,
} from "./origin/transfer.ts";
import { handOver } from "./plain_system.ts";
import { syncFileSystem } from "./programs.ts";
import { resourcesOn } from "./services.ts";
import { installCopyGates, installGates, removeCopyGates } from "./start_gates.ts";
import { completeInstallation } from "./installation.ts";
import { agentStatus } from "./survey.ts";
import { forgetTaken, giveBack, takeOver } from "./take_over.ts";
import { upgradeProgram } from "./upgrade.ts";

/** `options` are those with which an administrator would run a command on this node. */
export async function obey(
  order: Order,
  file: NodeFile,
  options: ConfigSelection & Interactive,
): Promise<unknown> {
  const { config, config: { paths }, node } = file;
  switch (order.action) {
    case "upgrade-program":
      await completeInstallation();
      return upgradeProgram(config, await agentStatus(paths.runtime));
    case "create-mount-point":
      createMountPoint(order.path, order.like);
      return syncFileSystem(order.path);
    case "create-store":
    case "create-replica":
    case "format":
    case "unformat":
    case "adopt": {
      const work = { ...order, action: order.action };
      if (order.action === "adopt") markAdoption({ config, node, volume: order.volume }, true);
      return prepareDisk(config, findVolume(config, order.volume), node, work);
    }
    case "restore":
      return restoreDisk(file, findVolume(config, order.volume), order.backup, options);
    case "finish-copy":
      return finishCopy({ config, node, volume: order.volume }, options.terminal.printError);
    case "erase":
      return eraseDisk(config, findVolume(config, order.volume), node);
    case "dissolve":
      disownCopy({ config, node, volume: order.volume });
      dissolveReplica(config, findVolume(config, order.volume), node);
      return markAdoption({ config, node, volume: order.volume }, false);
    case "take-over":
      return takeOver(config, node, order);
    case "give-back": {
      const [, volume] = /^volume:(.*)/.exec(order.service) ?? [];
      if (volume) await returnData({ config, node, volume }, options.terminal.printError);
      await removeUnneededGates(config);
      return volume ? undefined : giveBack(config, node, order.service);
    }
    case "hand-over":
      if (order.service.startsWith("systemd:")) await removeCopyGates(config);
      return handOver(config, node, order.service);
    case "gate-units":
      return order.volume
        ? installCopyGates(config, node, order.volume)
        : installGates(config, node);
    case "start-agent":
      await forgetRunningConfig(paths.state);
      await completeInstallation();
      await followConfig(config, node, "start");
      return controlAgent("start");
    case "restart-agent":
      return restartAgent(order.inPlace, file, options);
    case "grow": {
      const mount = mountOf(config.groups, order.volume);
      const filesystem = mount !== undefined && toolsOf(mount.type ?? "ext4") !== undefined;
      return runVolumeResize({ ...options, volume: order.volume, filesystem });
    }
    case "command": {
      const { force = false, ...command } = order.command;
      return askForced(paths.runtime, command, force).then(() => ({}));
    }
    default:
      return keepRecords(order, file);
  }
}

/** A change of a witness's account restarts the agent too. */
async function restartAgent(
  inPlace: boolean,
  { config, node }: NodeFile,
  options: ConfigSelection & Interactive,
): Promise<unknown> {
  if (!inPlace) await forgetRunningConfig(config.paths.state);
  if (await followConfig(config, node, inPlace ? "restart" : "start")) return;
  if (!inPlace) return controlAgent("restart");
  return runRestart({ ...options, group: undefined, resource: undefined, disconnect: false });
}

async function keepRecords(order: Order, file: NodeFile): Promise<unknown> {
  const { config, node } = file;
  const revisions = new RevisionStore(config.paths.state);
  switch (order.action) {
    case "save-rejected":
      return writeFileAtomically(`${config.file}.rejected`, new TextEncoder().encode(order.text));
    case "use-file":
      return forgetRunningConfig(config.paths.state);
    case "record":
      return revisions.received(file, order.provenance, order.number);
    case "import":
      return revisions.import(order.revision, order.scripts.map((it) => Uint8Array.fromBase64(it)));
    case "name-keeper":
      return remember(config, "keeper", order.keeper);
    case "remember":
      for (const name of ["undone", "keeper"] as const) remember(config, name, null);
      if (order.pending === null) {
        await rememberApplied(file);
        // Without the record of a copy, a later run would give its units back.
        forgetTaken(config, resourcesOn(config, node).map(({ id }) => id));
        await forgetCopies(config, node);
        await followConfig(config, node, "end");
      }
      return remember(config, "pending", order.pending);
    case "abandon":
      remember(config, "undone", true);
      return remember(config, "pending", null);
    case "forget-cluster":
      await forgetCopies(config, node);
      await releaseAccount();
      return forgetCluster(config, order.keepsFile);
    default:
      throw new CommandError("the installed bascule is too old for this step. Upgrade it");
  }
}
