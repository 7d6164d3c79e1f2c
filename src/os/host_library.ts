/** Loads optional libraries of the host, such as OpenSSL. */
import { Buffer } from "node:buffer";
import { usesBundledLibc } from "./bundled_libc.ts";

const DIRECTORIES = [`lib/${Deno.build.arch}-linux-gnu`, "lib64", "lib"]
  .flatMap((directory) => [`/usr/${directory}`, `/${directory}`]);

/**
 * Like `Deno.dlopen`, but never loads a library that was built for musl. The bundled loader would
 * find such a library, and would bring a second C library into the process with it.
 */
export function openHostLibrary<const S extends Deno.ForeignLibraryInterface>(
  name: string,
  symbols: S,
): Deno.DynamicLibrary<S> {
  if (!usesBundledLibc()) return Deno.dlopen(name, symbols);
  const path = DIRECTORIES.map((directory) => `${directory}/${name}`).find(isForGlibc);
  if (path === undefined) throw new Error(`this machine has no ${name} that was built for glibc`);
  return Deno.dlopen(path, symbols);
}

/** Musl has no symbol versions. */
function isForGlibc(path: string): boolean {
  try {
    return Buffer.from(Deno.readFileSync(path).buffer).includes("\0GLIBC_2.");
  } catch {
    return false;
  }
}
