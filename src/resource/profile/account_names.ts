/** Translates the ids of users and groups into names. */

/**
 * Leaves out root, and the accounts that are not in the node's own files. A directory service may itself
 * run in the group, so that a passive node cannot reach it, and systemd creates its dynamic users at
 * each start.
 */
export async function namesOf(table: "passwd" | "group", ids: Iterable<number>): Promise<string[]> {
  const wanted = new Set([...ids].filter((id) => id > 0));
  const text = wanted.size > 0 ? await Deno.readTextFile(`/etc/${table}`).catch(() => "") : "";
  return text.split("\n").map((line) => line.split(":"))
    .flatMap(([name, , id]) => name && wanted.delete(Number(id)) ? [name] : []);
}
