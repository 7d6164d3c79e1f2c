/** Reads the log of a resource while an agent may be writing and rotating it. */
import { logFilesOf } from "./resource_logs.ts";

/** One line of it. */
export interface LogLine {
  /** UTC, ISO 8601 with milliseconds. */
  readonly time: string;
  readonly group: string;
  readonly resource: string;
  readonly text: string;
}

const LINE = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z) (.*)$/s;

/** It stays open, so that no later file gets the number of its inode. */
interface Opened {
  readonly file: Deno.FsFile;
  readonly inode: number | null;
  /** Behind the last whole line that was read. */
  position: number;
}

/** Gives each line once. */
export class LogReader {
  readonly #files: ReturnType<typeof logFilesOf>;
  readonly #about: Pick<LogLine, "group" | "resource">;
  /** The oldest first. */
  #opened: Opened[] = [];

  constructor(state: string, group: string, resource: string) {
    this.#files = logFilesOf(state, group, resource);
    this.#about = { group, resource };
  }

  /** The lines that have come since the last call. Throws when a file is there and cannot be read. */
  read(): LogLine[] {
    // In this order a rotation in between shows one file twice, and hides none.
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

  /** Lets go of the files. */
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
  // Somebody has emptied it.
  if (size < opened.position) opened.position = 0;
  const bytes = new Uint8Array(size - opened.position);
  file.seekSync(opened.position, Deno.SeekMode.Start);
  const whole = bytes.subarray(0, file.readSync(bytes) ?? 0).lastIndexOf(0x0a) + 1;
  opened.position += whole;
  return new TextDecoder().decode(bytes.subarray(0, whole)).split("\n");
}
