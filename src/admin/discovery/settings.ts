/** Reads what the configuration files of a service say about its data. It performs no I/O. */
import type { SettingsFile } from "../../base/settings_file.ts";

/** The notations of Dovecot, Postfix, Samba, Apache and the FTP servers. */
const IN_HOMES =
  /(?<![\w/])~\/\w|%h\/|%\{home\}|^[ \t]*(home_mailbox[ \t]*=[ \t]*\S|\[homes\]|UserDir[ \t]+(?!disabled)\w|local_enable=YES|dc_localdelivery='maildir_home'|DefaultRoot[ \t]+~)/im;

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
