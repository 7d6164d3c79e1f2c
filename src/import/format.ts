/** Detects the format of a file from its contents. */

import { parseIp } from "../config/values/address.ts";
import { ImportError, type SourceFile } from "./tree/item.ts";
import { wordLines } from "./tree/lines.ts";

/** The formats in the order in which they are read. Later ones refer to earlier ones. */
export const FORMATS = [
  "drbd",
  "heartbeat",
  "keepalived",
  "haresources",
  "cib",
  "crm",
  "pcs",
  "corosync",
  "reactor",
  "authkeys",
] as const;

export type Format = typeof FORMATS[number];

/** Patterns for one line without its indentation. The first format with a matching line wins. */
const SIGNS: readonly (readonly [Format, RegExp])[] = [
  ["cib", /^(<\?xml[^>]*>\s*)?<(cib|configuration|resources)([\s>]|$)/],
  [
    "reactor",
    /^(\[\[\s*(promoter|prometheus|umh|agentx|debugger|log)\s*\]\]|\[promoter\.|snippets\s*=)/,
  ],
  ["pcs", /^(Cluster Name:|Corosync Nodes:|Resource: \S+ \(class=)/],
  ["crm", /^(crm )?(configure )?(primitive\s+\S+\s|property\s|rsc_defaults\s|node\s+(\d+:|\$id))/],
  ["corosync", /^(totem|nodelist)\s*\{/],
  ["keepalived", /^(@\S+\s+)?(vrrp_\w+|global_defs|virtual_server|static_ipaddress)\b[^;]*$/],
  ["drbd", /^((resource\s+[^\s{]+|common|global|skip)\s*(\{|$)|include\s[^;]+;)/],
  ["authkeys", /^auth\s+\d+$/],
  [
    "heartbeat",
    /^(node|keepalive|(dead|warn)time|initdead|udpport|[bmu]cast|serial|auto_failback|logfacility)\s+[^\s=]/,
  ],
  ["keepalived", /^(@\S+\s+)?include[abmrw]?\s+[^\s;]+$/],
];

/** The format of a file, unless it is `haresources`, which has no keywords. */
export function signedFormat(file: SourceFile): Format | undefined {
  const lines = codeOf(file);
  return SIGNS.find(([, sign]) => lines.some((line) => sign.test(line)))?.[0];
}

/**
 * The format of a file.
 *
 * @param hasHaCf whether an `ha.cf` is imported with it
 * @throws {ImportError} if the format is unknown
 */
export function formatOf(file: SourceFile, hasHaCf: boolean): Format {
  const found = signedFormat(file);
  if (found !== undefined) return found;
  if (isHaresources(file, hasHaCf)) return "haresources";
  const line = file.text.split("\n").findIndex(isCode) + 1;
  throw new ImportError(
    `${file.name}:${line}: the file format is not recognized; specify ha.cf, haresources, ` +
      "drbd.conf, keepalived.conf, corosync.conf, a file of drbd-reactor, or the output of " +
      '"cibadmin --query", "crm configure show" or "pcs config"',
  );
}

/**
 * Whether a file is `haresources`. Plain prose has the same syntax, so further evidence is
 * required.
 */
function isHaresources(file: SourceFile, hasHaCf: boolean): boolean {
  const lines = wordLines(file).map((words) => words.map(({ text }) => text));
  const isPossible = lines.every(([node = "", ...items]) =>
    // A line that ends like this belongs to a damaged file of another format.
    /^[\w.-]+$/.test(node) && parseIp(node) === undefined && !/[{};]$/.test(items.at(-1) ?? "") &&
    !items.includes("=")
  );
  const isTypical = (item: string) => /^[\w.-]+::|^\d+(\.\d+){3}(\/|$)/.test(item);
  return isPossible &&
    (hasHaCf || /haresources/.test(file.name) || lines.some((words) => words.some(isTypical)));
}

/** Whether a file has only comments, as `haresources` does when Pacemaker manages the resources. */
export function isEmpty(file: SourceFile): boolean {
  return codeOf(file).length === 0;
}

function codeOf({ text }: SourceFile): string[] {
  return text.split("\n").filter(isCode).map((line) => line.trim());
}

function isCode(line: string): boolean {
  return /^[^#!]/.test(line.trim());
}
