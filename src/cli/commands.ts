/**
 * The list of all commands, in the order in which the help shows them.
 *
 * @module
 */

import { message } from "@optique/core/message";
import { confirmOffCommand, volumePromoteCommand } from "./operate/by_hand.ts";
import { checkCommand } from "./check/check.ts";
import { type Command, commandFamily } from "./base/command.ts";
import { configKeyCommand } from "./config/config_key.ts";
import { configPushCommand } from "./config/config_push.ts";
import { configRotateKeyCommand } from "./config/config_rotate_key.ts";
import { configReceiveCommand } from "./copy/receive.ts";
import { demoCommand } from "./demo.ts";
import { drillCommand } from "./operate/drill.ts";
import { eventsCommand } from "./inspect/events.ts";
import { explainCommand } from "./inspect/explain.ts";
import { healthCommand } from "./inspect/health.ts";
import { fenceCommand } from "./operate/fence.ts";
import { importCommand } from "./import/import.ts";
import { initCommand } from "./init/init.ts";
import { logsCommand } from "./inspect/logs.ts";
import { maintenanceCommand } from "./operate/maintenance.ts";
import { notifyTestCommand } from "./operate/notify.ts";
import {
  cleanupCommand,
  moveCommand,
  standbyCommand,
  startCommand,
  stopCommand,
  unmoveCommand,
  unstandbyCommand,
} from "./operate/operator.ts";
import { quorumForceCommand } from "./operate/quorum_force.ts";
import { reportCommand } from "./inspect/report.ts";
import { restartCommand } from "./operate/restart.ts";
import { runCommand } from "./run.ts";
import { shutdownCommand } from "./operate/shutdown.ts";
import { simulateCommand } from "./simulate/simulate.ts";
import { statusCommand } from "./inspect/status.ts";
import { updateCommand } from "./update/update.ts";
import { versionCommand } from "./inspect/version.ts";
import {
  volumeAcceptCommand,
  volumeConnectCommand,
  volumeDiscardCommand,
  volumeDisconnectCommand,
  volumeVerifyCommand,
} from "./volume/volume_operate.ts";
import { volumeCreateCommand, volumeStatusCommand } from "./volume/volume.ts";
import { volumeFormatCommand, volumeFsckCommand } from "./volume/volume_file_system.ts";
import { volumeResizeCommand } from "./volume/volume_resize.ts";

/** What the program can do. */
export const commands: readonly Command[] = [
  initCommand,
  runCommand,
  restartCommand,
  checkCommand,
  statusCommand,
  healthCommand,
  explainCommand,
  eventsCommand,
  logsCommand,
  reportCommand,
  standbyCommand,
  unstandbyCommand,
  moveCommand,
  unmoveCommand,
  stopCommand,
  startCommand,
  drillCommand,
  updateCommand,
  shutdownCommand,
  cleanupCommand,
  fenceCommand,
  confirmOffCommand,
  commandFamily("quorum", message`Recover a cluster that has lost its majority.`, [
    quorumForceCommand,
  ]),
  maintenanceCommand,
  commandFamily("notify", message`Test the notification channels.`, [notifyTestCommand]),
  commandFamily("config", message`Apply the configuration file and manage the cluster key.`, [
    configKeyCommand,
    configRotateKeyCommand,
    configPushCommand,
    configReceiveCommand,
  ]),
  commandFamily("volume", message`Create, inspect and repair replicated volumes.`, [
    volumeCreateCommand,
    volumeFormatCommand,
    volumeFsckCommand,
    volumeResizeCommand,
    volumeStatusCommand,
    volumeVerifyCommand,
    volumeConnectCommand,
    volumeDisconnectCommand,
    volumeDiscardCommand,
    volumeAcceptCommand,
    volumePromoteCommand,
  ]),
  importCommand,
  simulateCommand,
  demoCommand,
  versionCommand,
];
