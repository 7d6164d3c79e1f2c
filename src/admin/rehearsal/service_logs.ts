/** Finds a service's own error in the journal and in the log files of the sandbox. */
import { hasErrorCode } from "../../base/errors.ts";
import { ifExists } from "../../os/best_effort.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import { hasSystemd } from "../../resource/systemd/systemctl.ts";

const LARGE_BYTES = 1 << 20;
const TAIL = { bytes: 16_384, lines: 40, entries: 400 } as const;
const JOURNAL_TIMEOUT_MS = 60_000;

/** The sizes of log files, by their paths. */
export type LogSizes = ReadonlyMap<string, number>;

export function logSizes(directory = "/var/log", sizes = new Map<string, number>()): LogSizes {
  // A service may remove its files at any time.
  for (
    const { name, isFile, isDirectory } of ifExists(() => [...Deno.readDirSync(directory)]) ?? []
  ) {
    const path = `${directory}/${name}`;
    if (isDirectory && name !== "journal") logSizes(path, sizes);
    if (!isFile || !/([._]log|\.err|\.out)$/.test(name)) continue;
    ifExists(() => sizes.set(path, Deno.statSync(path).size));
  }
  return sizes;
}

/** An overlay would copy the whole of a file into memory when a service appends to it. */
export async function emptyLargeLogs(): Promise<void> {
  for (const [path, size] of logSizes()) {
    if (size <= LARGE_BYTES) continue;
    await Deno.writeTextFile(path, "").catch((error) => {
      // The file is immutable, or may only be appended to.
      if (!hasErrorCode(error, "EPERM", "EACCES")) throw error;
    });
  }
}

/** Returns the last lines that were added to each log file. */
export function newLogLines(before: LogSizes): string[] {
  return [...logSizes()].flatMap(([path, size]) => {
    const start = Math.max(before.get(path) ?? 0, size - TAIL.bytes);
    if (start >= size) return [];
    using file = Deno.openSync(path);
    const bytes = new Uint8Array(size - start);
    file.seekSync(start, Deno.SeekMode.Start);
    file.readSync(bytes);
    return new TextDecoder().decode(bytes).split("\n").slice(-TAIL.lines);
  });
}

/** Returns what the processes of these units have logged, without the messages of systemd. */
export async function journalLines(units: readonly string[]): Promise<string[]> {
  if (units.length === 0 || !hasSystemd()) return [];
  // systemd reports a failure before journald has read the last output of the service.
  await runToEnd(["journalctl", "--sync"], JOURNAL_TIMEOUT_MS);
  const query = `journalctl -q --directory=/run/log/journal --output=json --all -n ${TAIL.entries}`;
  const { stdout } = await runToEnd(query.split(" "), JOURNAL_TIMEOUT_MS);
  return stdout.split("\n").filter(Boolean).map((line) => JSON.parse(line))
    // journald cannot determine the unit of a process that has already exited.
    .filter(({ _SYSTEMD_UNIT: unit, _PID }) => _PID !== "1" && (!unit || units.includes(unit)))
    .flatMap(({ MESSAGE }) => typeof MESSAGE === "string" ? [MESSAGE] : []);
}
