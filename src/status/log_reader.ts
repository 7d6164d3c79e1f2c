/** Reads the log of a resource while an agent may be writing and rotating it. */
import { logFilesOf } from "./resource_logs.ts";

/** One line of a resource's log. */
export interface LogLine {
  /** The time in UTC, in ISO 8601 format with milliseconds. */
  readonly time: string;
  readonly group: string;
  readonly resource: string;
  readonly text: string;
}

const LINE = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z) (.*)$/s;

/** A log file that is kept open, so that a later file cannot reuse its inode number. */
interface Opened {
  readonly file: Deno.FsFile;
  readonly inode: number | null;
  /** The offset after the last complete line that was read. */
  position: number;
}

/** Follows the log of one resource across rotations, and returns each line once. */
export class LogReader {
  readonly #files: ReturnType<typeof logFilesOf>;
  readonly #about: Pick<LogLine, "group" | "resource">;
  /** The open files, the oldest first. */
  #opened: Opened[] = [];

  constructor(state: string, group: string, resource: string) {
    this.#files = logFilesOf(state, group, resource);
    this.#about = { group, resource };
  }

  /** Returns the lines added since the last call. Throws if a file exists but cannot be read. */
  read(): LogLine[] {
    // Open the current file first. A concurrent rotation then yields one file twice instead of
    // hiding one.
    const there = [this.#files.now, this.#files.before].flatMap(open).reverse();
    for (const found of there) {
      if (this.#opened.some(({ inode }) => inode === found.inode)) found.file.close();
      else this.#opened.push(found);
    }
    const lines = this.#opened.flatMap(newLines);
    for (const { file } of this.#opened.splice(0, this.#opened.length - 3)) file.close();
    return lines.flatMap((line) => {
      const [, time = "", text = ""] = LINE.exec(line) ?? [];
      return Number.isNaN(Date.parse(time)) ? [] : [{ time, ...this.#about, text }];
    });
  }

  close(): void {
    for (const { file } of this.#opened.splice(0)) file.close();
  }
}

function open(path: string): Opened[] {
  try {
    const file = Deno.openSync(path);
    return [{ file, inode: file.statSync().ino, position: 0 }];
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}

function newLines(opened: Opened): string[] {
  const { file } = opened;
  const { size } = file.statSync();
  // The file has been truncated.
  if (size < opened.position) opened.position = 0;
  const bytes = new Uint8Array(size - opened.position);
  file.seekSync(opened.position, Deno.SeekMode.Start);
  const whole = bytes.subarray(0, file.readSync(bytes) ?? 0).lastIndexOf(0x0a) + 1;
  opened.position += whole;
  return new TextDecoder().decode(bytes.subarray(0, whole)).split("\n");
}
