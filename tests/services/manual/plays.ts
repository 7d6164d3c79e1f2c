/** Accounts for every numbered procedure of docs/repair, docs/backup and docs/operate. */
import * as backup from "./backup.ts";
import * as operate from "./operate.ts";
import type { Play } from "./play.ts";
import * as repair from "./repair.ts";

/** The life of one cluster. Each play begins with what the previous one has left. */
export const PLAYS: readonly Play[] = [
  repair.TROUBLESHOOT,
  backup.SET_UP_BACKUPS,
  backup.RESTORE_IMAGE,
  backup.ATTACH_BACKUP,
  backup.READ_SNAPSHOT,
  backup.ROLL_BACK,
  backup.RESTORE_VOLUME,
  operate.ROTATE_KEY,
  operate.PUSH_BY_HAND,
  ...(["witness", "node2", "node1"] as const).map(operate.upgrade),
  repair.REPLACE_DISK,
  repair.REPLACE_NODE,
  repair.READ_REPLICA,
  repair.KEEP_SERVING_REPLICA,
  repair.KEEP_OTHER_REPLICA,
  repair.RELEASE_CHANGED_DISK,
  repair.KEEP_CHANGED_DISK,
  repair.KEEP_UNCHANGED_DISK,
  repair.RESTORE_NODE,
  repair.CONTINUE_FROM_OLD_DISKS,
  backup.UNDO_RESYNC,
  backup.LOSE_BOTH_REPLICAS,
  backup.SET_UP_OFFSITE,
  backup.START_FROM_OFFSITE,
  backup.LOSE_SITE,
  operate.CHANGE_ADDRESSES,
  operate.RENAME_NODE,
  operate.REMOVE_WITNESS,
  operate.TAKE_OUT_SERVICE,
];

/** The procedures that no play follows, each with the reason. */
export const NOT_PLAYED: Readonly<Record<string, string>> = {
  "backup/backups: An S3 bucket":
    "It needs an S3 server. The lab's trial `disaster` backs up to MinIO, and restores from it.",
  "operate/apply: Adopting a server that is in production":
    "It creates a cluster without `add`. The lab's trial `apply-life` adopts a server.",
  "operate/apply: Working without SSH":
    "It creates a cluster without `add`. The start from the off-site copy has most of its steps.",
  "operate/monitoring: Zabbix": "Its steps are in the web interface of Zabbix.",
  "operate/operating: Power outages": "Its steps configure a UPS and the firmware of the machines.",
  "operate/operating: Cutting and restoring the power": "Its steps configure a UPS.",
};
