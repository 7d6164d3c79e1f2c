/**
 * The layout of the single-file executable: the launcher, Deno, the chunks of the program, the main
 * module that loads them, and a trailer. src/native/launcher.c reads the same layout.
 *
 * @module
 */
import type { Bundle } from "./bundle.ts";
import { loaderOf } from "./chunks.ts";

const OPTIONS_BYTES = 1024;
const TRAILER_BYTES = 4 * 8 + 2 * OPTIONS_BYTES + 8 + 16;
const MAGIC = "bascule-file-01\0";

/**
 * The alignment of mapped parts, which is a multiple of every page size on the supported
 * architectures.
 */
const PART_ALIGNMENT = 65536;

/**
 * Deno's command-line options. The program is self-contained, so Deno must not read a
 * configuration, lock file or package from the working directory, or keep a cache.
 */
const DENO_OPTIONS = [
  "run",
  "--quiet",
  "--allow-all",
  "--no-config",
  "--no-lock",
  "--no-remote",
  "--no-npm",
  "--no-code-cache",
  "--ext=js",
];

/**
 * The environment for Deno itself. The main module restores the user's values afterwards. These
 * variables disable the update check, package.json and the `node` shim on the PATH of children.
 * DENO_DIR can never be created, which keeps the caches in memory.
 */
const DENO_ENVIRONMENT: Readonly<Record<string, string>> = {
  DENO_NO_UPDATE_CHECK: "1",
  DENO_NO_PACKAGE_JSON: "1",
  DENO_DISABLE_NODE_SHIM: "1",
  DENO_DIR: "/dev/null/deno",
  // Without this, every command would warn on a terminal about each cache that Deno cannot create.
  DENO_LOG: "error,deno::cache=off",
};

/**
 * Restores the user's environment, which the kernel still shows, so that child processes do not see the
 * variables that the launcher has set for Deno. Workers share the environment of the main thread.
 */
const RESTORE_ENVIRONMENT = `if (typeof WorkerGlobalScope === "undefined") {
  const before = Deno.readTextFileSync("/proc/self/environ").split("\\0");
  for (const name of ${JSON.stringify(Object.keys(DENO_ENVIRONMENT))}) {
    const given = before.find((variable) => variable.startsWith(name + "="));
    if (given === undefined) Deno.env.delete(name);
    else Deno.env.set(name, given.slice(name.length + 1));
  }
}
`;

/** /proc/self/exe remains the running file after an upgrade has replaced or removed its path. */
const READ_CHUNK = `(name) => {
  const [offset, size] = places[name];
  const bytes = new Uint8Array(size);
  const file = Deno.openSync("/proc/self/exe");
  try {
    file.seekSync(offset, Deno.SeekMode.Start);
    for (let done = 0, count; done < size; done += count) {
      count = file.readSync(bytes.subarray(done));
      if (!count) throw new Error("the executable file is damaged or truncated; reinstall bascule");
    }
  } finally {
    file.close();
  }
  return new TextDecoder().decode(bytes);
}`;

const COMPILER_FLAGS = [
  "-O2",
  "-static",
  "-nostdlib",
  "-ffreestanding",
  "-fno-stack-protector",
  "-fno-pie",
  "-no-pie",
  "-fno-asynchronous-unwind-tables",
  "-Wall",
  "-Wextra",
  "-Werror",
  "-Wl,-z,noexecstack",
  "-Wl,--build-id=none",
  "-s",
];

/**
 * Compiles the launcher with the system's C compiler or a cross-compiler.
 * @throws if the compiler is missing. The message lists the Debian packages to install.
 */
export async function compileLauncher(compiler = "cc"): Promise<Uint8Array> {
  const source = new URL("../../src/native/launcher.c", import.meta.url).pathname;
  const output = await Deno.makeTempFile({ prefix: "bascule-launcher-" });
  try {
    const command = new Deno.Command(compiler, {
      args: [...COMPILER_FLAGS, "-o", output, source],
      stdin: "null",
      env: { LC_ALL: "C" },
    });
    // `output` throws synchronously if the program does not exist.
    const { success, stderr } = await Promise.try(() => command.output()).catch(
      (error: unknown) => {
        if (error instanceof Deno.errors.NotFound) {
          throw new Error("no C compiler: apt-get install gcc libc6-dev");
        }
        throw error;
      },
    );
    if (!success) {
      throw new Error(
        `cannot compile ${source} (needs the Debian packages gcc and libc6-dev):\n` +
          new TextDecoder().decode(stderr).trim(),
      );
    }
    return await Deno.readFile(output);
  } finally {
    await Deno.remove(output).catch(() => {});
  }
}

/**
 * Encodes words as NUL-terminated strings in a field of fixed size. An empty string ends the list.
 */
function wordField(words: readonly string[]): Uint8Array {
  const field = new Uint8Array(OPTIONS_BYTES);
  const text = new TextEncoder().encode(words.map((word) => `${word}\0`).join(""));
  if (text.length >= OPTIONS_BYTES) {
    throw new Error(`deno's options take ${text.length} bytes, the field holds ${OPTIONS_BYTES}`);
  }
  field.set(text);
  return field;
}

/** Returns the zero bytes that align the next part after `size` bytes. */
function padding(size: number): Uint8Array {
  return new Uint8Array((PART_ALIGNMENT - size % PART_ALIGNMENT) % PART_ALIGNMENT);
}

/** The parts of an executable file. */
export interface Parts {
  /** The compiled launcher, an ELF file. */
  readonly launcher: Uint8Array;
  /** The deno executable, an ELF file. */
  readonly deno: Uint8Array;
  readonly program: Bundle;
}

/** Joins the parts, in the order in which they are to be written. */
export function joinParts({ launcher, deno, program }: Parts): Uint8Array[] {
  const beforeDeno = padding(launcher.length);
  const denoOffset = launcher.length + beforeDeno.length;
  let moduleOffset = denoOffset + deno.length;
  const places: Record<string, [offset: number, size: number]> = {};
  const chunks = [...program.chunks].map(([name, script]) => {
    const bytes = new TextEncoder().encode(script);
    places[name] = [moduleOffset, bytes.length];
    moduleOffset += bytes.length;
    return bytes;
  });
  const code = new TextEncoder().encode(
    `${RESTORE_ENVIRONMENT}const places = ${JSON.stringify(places)};\n` +
      loaderOf(program.entry, READ_CHUNK),
  );

  const trailer = new Uint8Array(TRAILER_BYTES);
  const view = new DataView(trailer.buffer);
  view.setBigUint64(0, BigInt(denoOffset), true);
  view.setBigUint64(8, BigInt(deno.length), true);
  view.setBigUint64(16, BigInt(moduleOffset), true);
  view.setBigUint64(24, BigInt(code.length), true);
  trailer.set(wordField(DENO_OPTIONS), 32);
  trailer.set(
    wordField(Object.entries(DENO_ENVIRONMENT).map(([name, value]) => `${name}=${value}`)),
    32 + OPTIONS_BYTES,
  );
  const size = moduleOffset + code.length + TRAILER_BYTES;
  view.setBigUint64(32 + 2 * OPTIONS_BYTES, BigInt(size), true);
  trailer.set(new TextEncoder().encode(MAGIC), TRAILER_BYTES - MAGIC.length);
  return [launcher, beforeDeno, deno, ...chunks, code, trailer];
}

/** Writes the executable atomically, so that a running copy of the old file is not affected. */
export async function writeExecutable(path: string, parts: readonly Uint8Array[]): Promise<void> {
  const draft = `${path}.${Deno.pid}.tmp`;
  try {
    const file = await Deno.open(draft, { write: true, createNew: true, mode: 0o755 });
    try {
      for (const part of parts) {
        for (let done = 0; done < part.length;) done += await file.write(part.subarray(done));
      }
      await file.sync();
    } finally {
      file.close();
    }
    await Deno.rename(draft, path);
  } catch (error) {
    await Deno.remove(draft).catch(() => {});
    throw error;
  }
}
