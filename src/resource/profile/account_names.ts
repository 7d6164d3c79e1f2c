/** Translates the ids of users and groups into names. */
import { runToEnd } from "../../os/process/run_program.ts";

/** systemd assigns these ids for DynamicUser=, and corrects the owners of the files at each start. */
const DYNAMIC = { first: 61184, last: 65519 } as const;
const DIRECTORY_TIMEOUT_MS = 5_000;

/** Leaves out root, dynamic users, and ids that have no name. */
export async function namesOf(table: "passwd" | "group", ids: Iterable<number>): Promise<string[]> {
  const wanted = new Set(
    [...ids].filter((id) => id > 0 && (id < DYNAMIC.first || id > DYNAMIC.last)),
  );
  const names: string[] = [];
  const take = (text: string) => {
    for (const [name, , id] of text.split("\n").map((line) => line.split(":"))) {
      if (name && wanted.delete(Number(id))) names.push(name);
    }
  };
  if (wanted.size > 0) take(await Deno.readTextFile(`/etc/${table}`).catch(() => ""));
  if (wanted.size > 0) {
    const command = ["getent", table, ...[...wanted].map(String)];
    take(await runToEnd(command, DIRECTORY_TIMEOUT_MS).then((it) => it.stdout, () => ""));
  }
  return names;
}
