/** Finds the paths that the configuration file of a service names. */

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
