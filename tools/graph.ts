/**
 * `deno task graph [FOLDER]` prints the import graph of FOLDER, which is src by default. Files and
 * subfolders are arranged in layers, each above everything that it imports, including types. If
 * there is an import cycle, the task reports it and exits with code 1.
 */
import { filesUnder, importsOf, textOf } from "./source_tree.ts";

/** A folder or file, and what it imports. */
export interface Room {
  readonly name: string;
  lines: number;
  readonly imports: Set<string>;
}

/** Returns the files and subfolders directly in `folder`, with their imports of each other. */
export function roomsOf(folder: string): Map<string, Room> {
  const nameOf = (path: string) => path.slice(folder.length + 1).split("/")[0]!;
  const rooms = new Map<string, Room>();
  for (const path of filesUnder(folder).filter((each) => /\.[jt]s$/.test(each))) {
    const name = nameOf(path);
    const room = rooms.get(name) ?? { name, lines: 0, imports: new Set<string>() };
    rooms.set(name, room);
    room.lines += textOf(path).split("\n").length - 1;
    for (const { to } of importsOf(path)) {
      if (to.startsWith(`${folder}/`) && nameOf(to) !== name) room.imports.add(nameOf(to));
    }
  }
  return rooms;
}

/**
 * Sorts the entries into levels, lowest first. Entries that are in an import cycle or depend on one
 * are returned separately.
 */
export function floorsOf(
  rooms: ReadonlyMap<string, Room>,
): { readonly floors: readonly (readonly Room[])[]; readonly circles: readonly Room[] } {
  const floors: Room[][] = [];
  const placed = new Set<string>();
  let left = [...rooms.values()];
  for (;;) {
    const next = left.filter(({ imports }) => [...imports].every((name) => placed.has(name)));
    if (next.length === 0) return { floors, circles: left };
    floors.push(next);
    for (const { name } of next) placed.add(name);
    left = left.filter((room) => !next.includes(room));
  }
}

function line({ name, lines, imports }: Room): string {
  const below = [...imports].toSorted().join(" ");
  return `  ${name.padEnd(22)} ${String(lines).padStart(6)} lines${below && `  -> ${below}`}`;
}

if (import.meta.main) {
  const folder = (Deno.args[0] ?? "src").replace(/\/$/, "");
  const { floors, circles } = floorsOf(roomsOf(folder));
  const text = floors.map((rooms, floor) => [`level ${floor + 1}`, ...rooms.map(line)]);
  const words = text.toReversed().flat();
  if (circles.length > 0) {
    words.unshift("in an import cycle, or depending on one", ...circles.map(line));
  }
  // deno-lint-ignore no-console
  console.log([folder, ...words].join("\n"));
  if (circles.length > 0) Deno.exitCode = 1;
}
