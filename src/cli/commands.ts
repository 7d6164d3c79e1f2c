/**
 * The list of all commands, in the order of the reference. Each command is loaded on
 * demand, because loading all of them takes several times as long as running `bascule health`.
 *
 * A new command also needs a heading in `help/tasks.ts` and an example in `help/examples.ts`.
 *
 * @module
 */

import { message } from "@optique/core/message";
import { type Command, commandFamily } from "./base/command.ts";

const LOADERS: Readonly<Record<string, () => Promise<Command>>> = {
  "init": async () => (await import("./init/init.ts")).initCommand,
  "add": async () => (await import("./add/add.ts")).addCommand,
  "apply": async () => (await import("./apply/apply.ts")).applyCommand,
  "run": async () => (await import("./run.ts")).runCommand,
  "restart": async () => (await import("./operate/restart.ts")).restartCommand,
  "check": async () => (await import("./inspect/check.ts")).checkCommand,
  "confine": async () => (await import("./operate/confine.ts")).confineCommand,
  "status": async () => (await import("./inspect/status.ts")).statusCommand,
  "health": async () => (await import("./inspect/health.ts")).healthCommand,
  "explain": async () => (await import("./inspect/explain.ts")).explainCommand,
  "events": async () => (await import("./inspect/events.ts")).eventsCommand,
  "logs": async () => (await import("./inspect/logs.ts")).logsCommand,
  "report": async () => (await import("./inspect/report.ts")).reportCommand,
  "standby": async () => (await import("./operate/operator.ts")).standbyCommand,
  "unstandby": async () => (await import("./operate/operator.ts")).unstandbyCommand,
  "move": async () => (await import("./operate/operator.ts")).moveCommand,
  "unmove": async () => (await import("./operate/operator.ts")).unmoveCommand,
  "stop": async () => (await import("./operate/operator.ts")).stopCommand,
  "start": async () => (await import("./operate/operator.ts")).startCommand,
  "drill": async () => (await import("./operate/drill.ts")).drillCommand,
  "rehearse": async () => (await import("./operate/rehearse.ts")).rehearseCommand,
  "update": async () => (await import("./operate/update.ts")).updateCommand,
  "shutdown": async () => (await import("./operate/shutdown.ts")).shutdownCommand,
  "cleanup": async () => (await import("./operate/operator.ts")).cleanupCommand,
  "acknowledge": async () => (await import("./operate/acknowledge.ts")).acknowledgeCommand,
  "unacknowledge": async () => (await import("./operate/acknowledge.ts")).unacknowledgeCommand,
  "fence": async () => (await import("./operate/fence.ts")).fenceCommand,
  "confirm-off": async () => (await import("./operate/manual_override.ts")).confirmOffCommand,
  "quorum": async () =>
    commandFamily("quorum", message`Recover a cluster that has lost its majority.`, [
      (await import("./operate/quorum_force.ts")).quorumForceCommand,
    ]),
  "maintenance": async () => (await import("./operate/maintenance.ts")).maintenanceCommand,
  "notify": async () =>
    commandFamily("notify", message`Test the notification channels.`, [
      (await import("./operate/notify.ts")).notifyTestCommand,
    ]),
  "config": async () =>
    commandFamily("config", message`Manage the configuration, its revisions and the cluster key.`, [
      (await import("./config/config_key.ts")).configKeyCommand,
      (await import("./config/config_rotate_key.ts")).configRotateKeyCommand,
      (await import("./config/config_push.ts")).configPushCommand,
      (await import("./config/config_copy.ts")).configCopyCommand,
      (await import("./config/config_history.ts")).configHistoryCommand,
      (await import("./config/config_history.ts")).configShowCommand,
      (await import("./config/config_history.ts")).configDiffCommand,
      (await import("./config/config_schema.ts")).configSchemaCommand,
      (await import("./config/remote_ends.ts")).configReceiveCommand,
      (await import("./config/remote_ends.ts")).configSessionCommand,
    ]),
  "volume": async () =>
    commandFamily("volume", message`Create, inspect and repair replicated volumes.`, [
      (await import("./volume/volume.ts")).volumeCreateCommand,
      (await import("./volume/volume_file_system.ts")).volumeFormatCommand,
      (await import("./volume/volume_file_system.ts")).volumeFsckCommand,
      (await import("./volume/volume_resize.ts")).volumeResizeCommand,
      (await import("./volume/volume.ts")).volumeListCommand,
      (await import("./volume/volume.ts")).volumeStatusCommand,
      (await import("./volume/volume_operate.ts")).volumeVerifyCommand,
      (await import("./volume/volume_repair.ts")).volumeRepairCommand,
      (await import("./volume/volume_operate.ts")).volumeConnectCommand,
      (await import("./volume/volume_operate.ts")).volumeDisconnectCommand,
      (await import("./volume/volume_operate.ts")).volumeDiscardCommand,
      (await import("./volume/volume_operate.ts")).volumeAcceptCommand,
      (await import("./operate/manual_override.ts")).volumePromoteCommand,
    ]),
  "snapshot": async () =>
    commandFamily("snapshot", message`Take and use snapshots of volumes.`, [
      ...(await import("./snapshot/snapshot.ts")).snapshotCommands,
      (await import("./snapshot/rollback.ts")).rollbackCommand,
      (await import("./snapshot/revert.ts")).revertCommand,
    ]),
  "backup": async () =>
    commandFamily("backup", message`Back up and restore volumes.`, [
      ...(await import("./backup/backup.ts")).backupCommands,
    ]),
  "offsite": async () =>
    commandFamily("offsite", message`Keep a copy of a volume at another site.`, [
      ...(await import("./backup/offsite.ts")).offsiteCommands,
    ]),
  "vm": async () =>
    commandFamily("vm", message`Bring virtual machines under the control of the cluster.`, [
      (await import("./vm/adopt.ts")).vmAdoptCommand,
    ]),
  "import": async () => (await import("./import/import.ts")).importCommand,
  "simulate": async () => (await import("./simulate/simulate.ts")).simulateCommand,
  "demo": async () => (await import("./demo.ts")).demoCommand,
  "version": async () => (await import("./inspect/version.ts")).versionCommand,
};

/** Loads the commands whose names are among `words`, or all commands. */
export function loadCommands(words: readonly string[] = Object.keys(LOADERS)): Promise<Command[]> {
  const named = Object.entries(LOADERS).filter(([name]) => words.includes(name));
  return Promise.all(named.map(([, load]) => load()));
}
