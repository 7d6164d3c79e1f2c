/** Reads what the name of a file says about it. It performs no I/O. */

/** A reboot empties these. Reading a file of the kernel could block or fail. */
const VOLATILE = /^\/(run|tmp|dev|proc|sys)\//;
const LOG = /(log|\.err|\.out|\.dbg)(?![a-z])[^/]*$/i;
const COMPRESSED = /\.(gz|xz|bz2|zst)$/;

/**
 * Whether a file is evidently temporary, a log, a pid file or a lock. The journals of databases are
 * also called logs, but are not texts.
 */
export function isDisposable(path: string, isText: (path: string) => boolean): boolean {
  if (VOLATILE.test(path) || /[.-](pid|lock)$/.test(path)) return true;
  return LOG.test(path) && (COMPRESSED.test(path) || isText(path));
}

/** Whether a name contains the first label of a host name as a word, perhaps in lower case. */
export function isNamedAfter(host: string, name: string): boolean {
  const label = host.split(".")[0]!;
  const forms = [label, label.toLowerCase()].map(RegExp.escape).join("|");
  return new RegExp(`(?<![A-Za-z\\d])(${forms})(?![A-Za-z\\d])`).test(name);
}
