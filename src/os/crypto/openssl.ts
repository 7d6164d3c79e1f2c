/**
 * Bindings to the parts of the system's OpenSSL 3 that TLS for exports needs. The library is loaded
 * on first use and stays loaded. A function that fails leaves its errors in a per-thread queue.
 * {@linkcode takeErrors} empties that queue, because SSL_get_error would otherwise attribute the
 * remaining entries to the next failure.
 *
 * @module
 */
import { usesBundledLibc } from "../bundled_libc.ts";
import { openHostLibrary } from "../host_library.ts";

/** All distributions use this name. The number is the ABI version. */
const LIBRARY = "libssl.so.3";

const SYMBOLS = {
  ERR_get_error: { parameters: [], result: "u64" },
  ERR_reason_error_string: { parameters: ["u64"], result: "pointer" },
  SSL_CTX_check_private_key: { parameters: ["pointer"], result: "i32" },
  SSL_CTX_ctrl: { parameters: ["pointer", "i32", "i64", "pointer"], result: "i64" },
  SSL_CTX_free: { parameters: ["pointer"], result: "void" },
  SSL_CTX_get_cert_store: { parameters: ["pointer"], result: "pointer" },
  SSL_CTX_load_verify_file: { parameters: ["pointer", "buffer"], result: "i32" },
  SSL_CTX_new: { parameters: ["pointer"], result: "pointer" },
  SSL_CTX_set_cipher_list: { parameters: ["pointer", "buffer"], result: "i32" },
  SSL_CTX_set_ciphersuites: { parameters: ["pointer", "buffer"], result: "i32" },
  SSL_CTX_set_client_CA_list: { parameters: ["pointer", "pointer"], result: "void" },
  SSL_CTX_set_default_passwd_cb_userdata: { parameters: ["pointer", "pointer"], result: "void" },
  SSL_CTX_set_num_tickets: { parameters: ["pointer", "usize"], result: "i32" },
  SSL_CTX_set_options: { parameters: ["pointer", "u64"], result: "u64" },
  SSL_CTX_set_psk_server_callback: { parameters: ["pointer", "function"], result: "void" },
  SSL_CTX_set_verify: { parameters: ["pointer", "i32", "pointer"], result: "void" },
  SSL_CTX_use_PrivateKey_file: { parameters: ["pointer", "buffer", "i32"], result: "i32" },
  SSL_CTX_use_certificate_chain_file: { parameters: ["pointer", "buffer"], result: "i32" },
  SSL_accept: { parameters: ["pointer"], result: "i32" },
  SSL_free: { parameters: ["pointer"], result: "void" },
  SSL_get_error: { parameters: ["pointer", "i32"], result: "i32" },
  SSL_get_verify_result: { parameters: ["pointer"], result: "i64" },
  SSL_load_client_CA_file: { parameters: ["buffer"], result: "pointer" },
  SSL_new: { parameters: ["pointer"], result: "pointer" },
  SSL_read: { parameters: ["pointer", "buffer", "i32"], result: "i32" },
  SSL_set_fd: { parameters: ["pointer", "i32"], result: "i32" },
  SSL_shutdown: { parameters: ["pointer"], result: "i32" },
  SSL_write: { parameters: ["pointer", "buffer", "i32"], result: "i32" },
  TLS_server_method: { parameters: [], result: "pointer" },
  X509_STORE_set_flags: { parameters: ["pointer", "u64"], result: "i32" },
  X509_verify_cert_error_string: { parameters: ["i64"], result: "pointer" },
} as const satisfies Deno.ForeignLibraryInterface;

/** The library's functions, with the parameters of their manual pages. */
export type OpenSsl = Deno.DynamicLibrary<typeof SYMBOLS>["symbols"];

let loaded: OpenSsl | undefined;

/** Loads the library. If it is missing, throws an error that names the package to install. */
export function openSsl(): OpenSsl {
  try {
    if (loaded !== undefined) return loaded;
    // The bundled loader does not search /usr/lib64 for the dependencies of a library.
    if (usesBundledLibc()) openHostLibrary("libcrypto.so.3", {});
    return loaded = openHostLibrary(LIBRARY, SYMBOLS).symbols;
  } catch (error) {
    const musl = usesBundledLibc()
      ? ". A build for musl cannot be used. On such a system, export the volume without TLS"
      : "";
    throw new Error(
      `TLS requires OpenSSL 3, but ${LIBRARY} was not found. Install the ` +
        `package libssl3 (Fedora: openssl-libs)${musl}`,
      { cause: error },
    );
  }
}

/** Empties OpenSSL's error queue and returns its messages, oldest first. */
export function takeErrors(ssl: OpenSsl): string {
  const texts: string[] = [];
  for (let code = ssl.ERR_get_error(); code !== 0n; code = ssl.ERR_get_error()) {
    const reason = ssl.ERR_reason_error_string(code);
    texts.push(reason === null ? `error ${code}` : textAt(reason));
  }
  return texts.join(", ");
}

/** Reads the NUL-terminated string at this address. */
export function textAt(pointer: Deno.PointerObject): string {
  return new Deno.UnsafePointerView(pointer).getCString();
}
