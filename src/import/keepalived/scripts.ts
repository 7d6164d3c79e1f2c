/** Translates the commands and users of keepalived's scripts. */

import type { Item } from "../tree/item.ts";

/** Translates `USER [GROUP]`, which begins at this argument. */
export function userOf(item: Item | undefined, at: number): string | undefined {
  const [user, group] = item?.args.slice(at) ?? [];
  if (user === undefined) return undefined;
  item!.takeAt(at, at + 1);
  if (group !== undefined && group !== user) {
    item!.requires(
      `the script runs with the groups of ${user}, not with the group ${group}`,
      "step",
    );
  }
  return user;
}

/** Translates the command in the first argument. bascule uses a shell only if it is told to. */
export function commandOf(item: Item): readonly string[] | undefined {
  if (/[\u2018-\u201f]/.test(item.text)) {
    item.lose(
      "the command has curly quotes, which keepalived does not treat as quotes either; replace " +
        "them with straight quotes and import the file again",
    );
    return undefined;
  }
  const command = item.takeValue().trim();
  const isPlain = command.startsWith("/") && !/["'$`|&;<>()*?\\]/.test(command);
  // Use exec, because "pgrep -f" would otherwise match the shell's command line and always succeed.
  if (!isPlain && /^(\S*\/)?p(grep|kill) ([^|&;'"]|'[^']*'|"[^"]*")*$/.test(command)) {
    return ["/bin/sh", "-c", `exec ${command}`];
  }
  return isPlain ? command.split(/\s+/) : ["/bin/sh", "-c", command];
}
