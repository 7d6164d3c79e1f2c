/** Reads what the configuration files of a service say about its data. It performs no I/O. */

/** A configuration file, without its comments. */
export interface SettingsFile {
  readonly path: string;
  readonly text: string;
}

/** These files are for other programs, or are examples. Their paths say nothing about the data. */
const FOREIGN =
  /^\/etc\/(apparmor\.d|pam\.d|security|init\.d|ssl)\/|\.(proto|out|example|sample|dist)$|\/(postfix-files[^/]*|magic|mime\.types)(\/|$)|-available\//;
const PATH = /(?<![\w./~}%$*)-])\/[\w.@+-]+(?:\/[\w.@+-]+)*/g;
/** The value of a setting may be one path with spaces. */
const VALUE = /[=:][ \t]*(\/[^\n"']*?)[ \t]*$|"(\/[^\n"]+)"/gm;
/** The notations of Dovecot, Postfix, Samba, Apache and the FTP servers. */
const IN_HOMES =
  /(?<![\w/])~\/\w|%h\/|%\{home\}|^[ \t]*(home_mailbox[ \t]*=[ \t]*\S|\[homes\]|UserDir[ \t]+(?!disabled)\w|local_enable=YES|dc_localdelivery='maildir_home'|DefaultRoot[ \t]+~)/im;

/** Returns undefined for a script, a binary file, or a file that is not about the service. */
export function settingsIn(path: string, content: string): SettingsFile | undefined {
  if (FOREIGN.test(path) || content.startsWith("#!") || content.includes("\0")) return undefined;
  return {
    path,
    text: content.replace(/(^|[ \t])#.*|^[ \t]*(;|\/\/|location |<Location).*/gm, ""),
  };
}

/** The absolute paths that a file mentions. A path with a variable ends before that variable. */
export function pathsIn({ text }: SettingsFile): string[] {
  const values = [...text.matchAll(VALUE)].map((match) => match[1] ?? match[2]!);
  return [...new Set([...text.match(PATH) ?? [], ...values])];
}

/** The directories from which nginx or Apache serves files. */
export function documentRootsIn({ text }: SettingsFile): string[] {
  return [...text.matchAll(/^[ \t]*(?:root|DocumentRoot)[ \t]+"?(\/[^\n";$]*)/gm)]
    .map((match) => match[1]!.trim());
}

/** Whether a file makes its service keep data in the users' home directories. */
export function usesHomes({ text }: SettingsFile): boolean {
  return IN_HOMES.test(text);
}

/** Whether a file mentions a Unix socket, or a port of the loopback interface. */
export function refersTo(
  { text }: SettingsFile,
  socket: { address: string; port: number },
): boolean {
  if (socket.port === 0) return text.includes(socket.address.replace(/^\/var(?=\/run\/)/, ""));
  return new RegExp(`(localhost|127\\.0\\.0\\.1|\\[::1\\])\\]?:${socket.port}\\b`).test(text);
}
