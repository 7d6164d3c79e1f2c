/**
 * All commands, in the order of the help. A new one takes an import and a line.
 *
 * @module
 */

import { message } from "@optique/core/message";
import { confirmOffCommand, volumePromoteCommand } from "./by_hand.ts";
import { checkCommand } from "./check.ts";
import { type Command, commandFamily } from "./command.ts";
import { configKeyCommand } from "./config_key.ts";
import { configPushCommand } from "./config_push.ts";
import { configRotateKeyCommand } from "./config_rotate_key.ts";
import { configReceiveCommand } from "./copy/receive.ts";
import { demoCommand } from "./demo.ts";
import { drillCommand } from "./drill.ts";
import { eventsCommand } from "./events.ts";
import { explainCommand } from "./explain.ts";
import { importCommand } from "./import.ts";
import { initCommand } from "./init/init.ts";
import { logsCommand } from "./logs.ts";
import { maintenanceCommand } from "./maintenance.ts";
import {
  cleanupCommand,
  moveCommand,
  standbyCommand,
  startCommand,
  stopCommand,
  unmoveCommand,
  unstandbyCommand,
} from "./operator.ts";
import { quorumForceCommand } from "./quorum_force.ts";
import { reportCommand } from "./report.ts";
import { restartCommand } from "./restart.ts";
import { runCommand } from "./run.ts";
import { simulateCommand } from "./simulate.ts";
import { statusCommand } from "./status.ts";
import { versionCommand } from "./version.ts";
import {
  volumeAcceptCommand,
  volumeConnectCommand,
  volumeDiscardCommand,
  volumeDisconnectCommand,
  volumeVerifyCommand,
} from "./volume_operate.ts";
import { volumeCreateCommand, volumeStatusCommand } from "./volume.ts";
import { volumeFormatCommand, volumeFsckCommand } from "./volume_file_system.ts";
import { volumeResizeCommand } from "./volume_resize.ts";

/** What the program can do. */
export const commands: readonly Command[] = [
  initCommand,
  runCommand,
  restartCommand,
  checkCommand,
  statusCommand,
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
  cleanupCommand,
  confirmOffCommand,
  commandFamily("quorum", message`Recover a cluster that has lost its majority.`, [
    quorumForceCommand,
  ]),
  maintenanceCommand,
  commandFamily("config", message`Manage what the nodes of a cluster share.`, [
    configKeyCommand,
    configRotateKeyCommand,
    configPushCommand,
    configReceiveCommand,
  ]),
  commandFamily("volume", message`Make and look at the replicas of this node.`, [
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
