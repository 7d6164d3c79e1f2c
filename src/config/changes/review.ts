/**
 * Decides what a change of the configuration needs from the administrator. Only what the change
 * introduces counts, so that a cluster keeps running, and can be edited, with the file that it has.
 */
import { tomlKey } from "../../base/quote.ts";
import { parseConfig } from "../parse.ts";
import { type Hazard, type Problem, withoutLineReference } from "../syntax/problem.ts";
import type { Config, VolumeConfig } from "../types.ts";

/** A change between valid configurations, given as the texts of their files. */
export interface ProposedChange {
  /**
   * What the cluster has already accepted, which is nothing for a new cluster. If it is unknown, and
   * therefore null, all hazards are warnings.
   */
  readonly previous: readonly string[] | null;
  readonly next: string;
  /** Whether this is a restore, an undo or a return to a revision. */
  readonly isRecovery?: boolean;
  /** Whether the administrator has specified `--allow-unreplicated`. */
  readonly allowsUnreplicated?: boolean | undefined;
}

/** The result of {@linkcode reviewChange}. */
export interface Review {
  /** The change must not be made if there are any. */
  readonly refusals: readonly string[];
  /** The other warnings that the change introduces. */
  readonly warnings: readonly string[];
  /** The lines that describe the protections that the next configuration lacks. */
  readonly advice: readonly string[];
}

/** No key in the file accepts these hazards, so an option of the command does. */
const UNREPLICATED: readonly Hazard["kind"][] = ["local-bind-source", "early-service"];

/** Both `apply` and `config push` follow this verdict. */
export function reviewChange({ previous, next, ...permits }: ProposedChange): Review {
  const { config, problems, hazards = [] } = parseConfig(next, "");
  const formers = (previous ?? []).map((text) => parseConfig(text, ""));
  const knownHazards = new Set(formers.flatMap(({ hazards = [] }) => hazards.map(hazardId)));
  const knownWarnings = new Set(formers.flatMap(({ problems }) => problems.map(warningId)));
  const isNewWarning = (problem: Problem) =>
    previous !== null && !knownWarnings.has(warningId(problem));
  const mayRefuse = previous !== null && !permits.isRecovery;
  const refusals: string[] = [];
  const warnings: string[] = [];
  for (const problem of problems) {
    const text = [problem.key, problem.message].filter(Boolean).join(": ");
    const hazard = hazards.find(({ warning }) => warning === problem);
    const isNew = hazard !== undefined && !knownHazards.has(hazardId(hazard));
    const needsOption = isNew && UNREPLICATED.includes(hazard.kind);
    if (isNew && mayRefuse && !(needsOption && permits.allowsUnreplicated)) {
      refusals.push(needsOption ? `${text}. If this is intended, add --allow-unreplicated` : text);
    } else if (isNew || isNewWarning(problem)) warnings.push(text);
  }
  return { refusals, warnings, advice: config ? adviceFor(config) : [] };
}

function hazardId({ kind, subject }: Hazard): string {
  return `${kind} ${subject}`;
}

/** An unrelated edit moves a warning to another line, or to another position in its list. */
function warningId({ key, message }: Problem): string {
  return `${key.replace(/\[\d+\]/g, "")} ${withoutLineReference(message)}`;
}

function adviceFor({ cluster, notify, volumes }: Config): string[] {
  const hasAlerts = cluster.alert !== undefined || (notify?.channels.length ?? 0) > 0;
  const alerts = [
    "No alerts are configured, so nobody is notified of a failure. Add:",
    "  [notify.channels.mail]",
    '  kind = "mail"',
    '  to = ["admin@example.org"]',
  ];
  return [...hasAlerts ? [] : alerts, ...volumes.flatMap(backupAdvice)];
}

function backupAdvice({ name, backup, snapshots }: VolumeConfig): string[] {
  const table = `[volumes.${tomlKey(name)}.backup]`;
  const schedule = '  every = "24h"';
  if (backup?.every !== undefined) return [];
  if (backup) return [`The backups of volume ${name} have no schedule. Add to ${table}:`, schedule];
  const key = "/etc/bascule/backup.key";
  return [
    `Volume ${name} has no backups, and replication does not protect against a deletion. ` +
    `Create a key with "bascule backup key ${key}", and add:`,
    `  ${table}`,
    '  to = "ssh://archive@vault/srv/bascule"',
    `  key_file = "${key}"`,
    schedule,
    ...snapshots ? [] : [
      `Backups need a store for snapshots. Add to each replica of volume ${name}:`,
      `  store = "/var/lib/bascule/${name}.store"`,
    ],
  ];
}
