/**
 * Detects the format of a file from its contents.
 *
 * @module
 */

import { parseIp } from "../config/values/address.ts";
import { ImportError, type SourceFile } from "./draft.ts";
import { wordLines } from "./heartbeat.ts";

/** What can be imported, in the order in which the files are read: later ones refer to earlier ones. */
export const FORMATS = [
  "drbd",
  "corosync",
  "heartbeat",
  "keepalived",
  "haresources",
  "pacemaker",
  "authkeys",
] as const;

/** One of them. */
export type Format = typeof FORMATS[number];

const SIGNS: readonly (readonly [Format, RegExp])[] = [
  ["pacemaker", /<(cib|configuration|resources)[\s>]/],
  ["corosync", /^\s*totem\s*\{/m],
  ["keepalived", /^\s*(vrrp_\w+|global_defs|virtual_server|static_ipaddress)\b[^;]*$/m],
  ["drbd", /^\s*((resource|common|global|skip)\b[^;]*\{|include\s+[^;]+;)/m],
  ["authkeys", /^\s*auth\s+\d+\s*$/m],
  [
    "heartbeat",
    /^\s*(node|keepalive|deadtime|warntime|initdead|udpport|[bmu]cast|serial|auto_failback|logfacility)\s+[^\s=]/m,
  ],
  ["haresources", /^\s*[A-Za-z0-9][\w.-]*\s+([\w.-]+::|\d+\.\d+\.\d+\.\d+|\w)/m],
];

/** Pacemaker's configuration as its shells show it to people. */
const SHOWN: readonly (readonly [string, RegExp])[] = [
  ["crm configure show", /^\s*(primitive|property|rsc_defaults|colocation)\s+\S/m],
  ["pcs config", /^(Cluster Name:|Corosync Nodes:|\s*Resource: .*\(?class=)/m],
];

/**
 * The format of a file.
 *
 * @throws {ImportError} if it is none that is known
 */
export function formatOf(file: SourceFile): Format {
  // A part may have no sign of its own.
  if (file.includedBy !== undefined) return formatOf(file.includedBy);
  const shown = SHOWN.find(([, sign]) => sign.test(file.text))?.[0];
  if (shown !== undefined) {
    throw new ImportError(
      `${file.name}: this is the output of "${shown}", which cannot be imported; import the ` +
        'output of "cibadmin --query" instead',
    );
  }
  const found = SIGNS.find(([, sign]) => sign.test(withoutComments(file.text)))?.[0];
  if (found !== undefined && (found !== "haresources" || beginsWithNodes(file))) return found;
  throw new ImportError(
    `${file.name}: the file format is not recognized; specify ha.cf, haresources, drbd.conf, ` +
      'keepalived.conf, corosync.conf, or the output of "cibadmin --query"',
  );
}

/** Whether each line can be one of `haresources`: nearly every text has words in lines. */
function beginsWithNodes(file: SourceFile): boolean {
  return wordLines(file).every(({ words: [node = "", ...items] }) =>
    // Lines that end so are a damaged file of another format.
    /^[\w.-]+$/.test(node) && parseIp(node) === undefined && !/[{};]$/.test(items.at(-1) ?? "") &&
    !items.includes("=")
  );
}

/** Whether it has comments only, as `haresources` has where Pacemaker does the work. */
export function isEmpty({ text }: SourceFile): boolean {
  return withoutComments(text).trim() === "";
}

function withoutComments(text: string): string {
  return text.replace(/^\s*[#!].*$/gm, "");
}
