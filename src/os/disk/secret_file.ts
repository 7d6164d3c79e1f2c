/** Reads a token, a URL or certificates from a file that the configuration names. */
import { errorMessage } from "../../base/errors.ts";

/** A larger file cannot be a secret or a bundle of certificates, in bytes. */
const MAX_FILE_BYTES = 1 << 20;

/** Callers share a read, so that their retries on a hung mount occupy only one thread. */
const reads = new Map<string, Promise<string>>();

/** Returns the trimmed text of a file. Throws a `Failure` that names the file and the reason. */
export async function readSecretFile(
  path: string,
  Failure: new (message: string) => Error = Error,
): Promise<string> {
  try {
    return (await sharedRead(path)).trim();
  } catch (error) {
    const why = error instanceof Deno.errors.NotFound ? "it does not exist" : errorMessage(error);
    throw new Failure(`${path} cannot be read: ${why}`);
  }
}

/** Returns the only line of a file, with its blanks. `what` is the subject of an error message. */
export async function readLineFile(path: string, what: string): Promise<string> {
  const content = await sharedRead(path).catch((error: Error) => {
    const reason = error instanceof Deno.errors.NotFound ? "does not exist" : "cannot be read";
    throw new Error(`${what} ${reason}`, { cause: error });
  });
  const line = content.replace(/\r?\n$/, "");
  if (/[\r\n]/.test(line)) throw new Error(`${what} has more than one line`);
  return line;
}

function sharedRead(path: string): Promise<string> {
  if (!reads.has(path)) reads.set(path, read(path).finally(() => reads.delete(path)));
  return reads.get(path)!;
}

async function read(path: string): Promise<string> {
  const { isFile, size } = await Deno.stat(path);
  if (!isFile || size > MAX_FILE_BYTES) throw new Error("it is not a small regular file");
  return await Deno.readTextFile(path);
}
