/** Reads what the configuration files of a service say about its data. It performs no I/O. */
import type { SettingsFile } from "../../base/settings_file.ts";

/** The directories from which nginx or Apache serves files. */
export function documentRootsIn({ text }: SettingsFile): string[] {
  return [...text.matchAll(/^[ \t]*(?:root|DocumentRoot)[ \t]+"?(\/[^\n";$]*)/gm)]
    .map((match) => match[1]!.trim());
}

/**
 * Reads a file in the format of sudoers(5). The subjects are the names or ids of users, and those of
 * groups after a `%`. They also include the names of aliases and hosts, which match no account.
 */
export function sudoersIn(text: string): { subjects: string[]; includes: string[] } {
  const includes = [...text.matchAll(/^\s*[@#]include(?:dir)?\s+"?([^"\n]*[^"\s])/gm)];
  const subjects = text.replaceAll("\\\n", " ").replace(/#(?!\d).*/g, "").split("\n")
    .filter((line) => !/^\s*(Defaults|@include|(Host|Runas|Cmn?d)_Alias)/.test(line))
    .map((line) => /^\s*User_Alias/.test(line) ? line : line.split("=")[0]!)
    .flatMap((line) => line.replace(/["#]/g, "").match(/[^\s,:=]+/g) ?? []);
  return { subjects, includes: includes.map((match) => match[1]!) };
}

/** Whether a file mentions a Unix socket, or a port of the loopback interface. */
export function refersTo(
  { text }: SettingsFile,
  socket: { address: string; port: number },
): boolean {
  if (socket.port === 0) return text.includes(socket.address.replace(/^\/var(?=\/run\/)/, ""));
  return new RegExp(`(localhost|127\\.0\\.0\\.1|\\[::1\\])\\]?:${socket.port}\\b`).test(text);
}
