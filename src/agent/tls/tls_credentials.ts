/** Loads the certificates and keys with which exports and their clients authenticate. */
import { errorMessage } from "../../base/errors.ts";
import { parsePreSharedKeys } from "../../config/secrets/psk_file.ts";
import { checkTlsFiles } from "../../config/secrets/tls_files.ts";
import type { TlsConfig } from "../../config/types.ts";
import { TlsContext } from "../../os/crypto/tls.ts";

interface Credentials {
  readonly context: TlsContext;
  /** The metadata of the files when they were read, used to detect changes. */
  readonly version: string;
}

/** A cache of the TLS context of each export. */
export class TlsCredentials {
  readonly #known = new Map<string, Credentials>();

  /**
   * Returns the TLS context for a new client. Changed files are read again, so that a new
   * certificate or a revoked key needs no restart. Throws if the files are invalid.
   */
  context(tls: TlsConfig): TlsContext {
    const name = JSON.stringify(tls);
    const known = this.#known.get(name);
    const version = Object.values(tls).map(versionOf).join("\n");
    if (known?.version === version) return known.context;
    this.#known.delete(name);
    known?.context.free();
    const context = read(tls);
    this.#known.set(name, { context, version });
    return context;
  }

  /** Frees all cached contexts. */
  free(): void {
    for (const { context } of this.#known.values()) context.free();
    this.#known.clear();
  }
}

function read(tls: TlsConfig): TlsContext {
  const wrong = checkTlsFiles(tls, new Date()).filter(({ severity }) => severity === "error");
  if (wrong.length > 0) throw new Error(wrong.map(({ text }) => text).join("; "));
  if (!("psk" in tls)) return new TlsContext(tls);
  return new TlsContext(parsePreSharedKeys(Deno.readTextFileSync(tls.psk)).keys!);
}

function versionOf(path: string): string {
  try {
    const { mtime, ctime, size, ino, mode } = Deno.statSync(path);
    return [path, mtime?.getTime(), ctime?.getTime(), size, ino, mode].join(" ");
  } catch (error) {
    const why = errorMessage(error);
    throw new Error(
      `cannot read ${path} (${why}). The tls setting of the export requires this file, so ` +
        "install it and make it readable by the agent's user",
      { cause: error },
    );
  }
}
