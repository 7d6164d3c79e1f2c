/**
 * The server side of TLS 1.2 and 1.3 on a non-blocking socket, through the system's OpenSSL.
 *
 * A {@linkcode TlsContext} holds the server's credentials and its requirements for clients. It uses
 * either a certificate, with client certificates if a certificate authority is configured, or
 * pre-shared keys. A {@linkcode TlsStream} is one connection. Both hold memory of the library and
 * must be freed. Sessions are not resumed, so every connection is verified again.
 *
 * @module
 */
import { ERRNO, errnoText } from "../errno.ts";
import { cString, lastErrno } from "../libc.ts";
import { type OpenSsl, openSsl, takeErrors, textAt } from "./openssl.ts";

/** The paths of the PEM files for TLS with certificates. */
export interface TlsCertificate {
  /** The server's certificate, followed by any intermediate certificates. */
  readonly certificate: string;
  /** The server's private key, which must not have a passphrase. */
  readonly key: string;
  /**
   * If this is set, clients must present a certificate from one of these authorities. If the file
   * also contains a revocation list (CRL), revoked certificates are refused, and all are refused
   * once the list has expired.
   */
  readonly ca?: string | undefined;
}

/** Pre-shared keys, indexed by client identity. */
export type TlsKeys = ReadonlyMap<string, Uint8Array>;

/** The result of a read or write that would block. Positive results are byte counts. */
export const TLS_AGAIN = -1;
/** The client has ended the stream. */
export const TLS_END = 0;

const FILETYPE_PEM = 1;
/** The SSL_CTRL_* commands of SSL_CTX_ctrl. */
const CONTROL = { MODE: 33, READ_AHEAD: 41, CACHE_MODE: 44, DH_AUTO: 118, LEAST_VERSION: 123 };
const MODE_ACCEPT_MOVING_WRITE_BUFFER = 2;
const TLS_1_2 = 0x303;
/**
 * SSL_OP_* flags. EOF without close_notify is accepted, because the lengths in NBD messages reveal
 * truncation.
 */
const OPTIONS = {
  IGNORE_UNEXPECTED_EOF: 1n << 7n,
  NO_TICKET: 1n << 14n,
  NO_COMPRESSION: 1n << 17n,
  CIPHER_SERVER_PREFERENCE: 1n << 22n,
  NO_RENEGOTIATION: 1n << 30n,
};
const VERIFY_PEER = 1;
const VERIFY_FAIL_IF_NO_PEER_CERT = 2;
const VERIFY_REVOCATIONS = 4n;
const ERROR = { SSL: 1, WANT_READ: 2, WANT_WRITE: 3, SYSCALL: 5, ZERO_RETURN: 6 };

/** The cipher suites for TLS 1.3. OpenSSL accepts pre-shared keys only with the SHA-256 suites. */
const SUITES = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
/** The cipher suites for TLS 1.2. The others lack forward secrecy or are broken. */
const CERTIFICATE_CIPHERS = "ECDHE+AESGCM:ECDHE+CHACHA20";
const KEY_CIPHERS = "kECDHEPSK+CHACHA20:kDHEPSK+AESGCM";

/**
 * The keys that the PSK callback consults during the current call of {@linkcode
 * TlsStream.handshake}.
 */
let currentKeys: TlsKeys | null = null;
/** The client identity for which the PSK callback found no key. */
let unknownIdentity: string | null = null;
/**
 * The callback is never freed, because a connection can use it after its context has been replaced.
 */
let pskCallback: ReturnType<typeof createPskCallback> | undefined;
/** Without this empty passphrase, the library would prompt on the terminal for an encrypted key. */
const NO_PASSPHRASE = cString("");

/** A server's credentials and its requirements for clients, shared by any number of connections. */
export class TlsContext {
  readonly #ssl: OpenSsl;
  readonly #context: Deno.PointerObject;
  readonly #keys: TlsKeys | null;

  /** Throws if the credentials cannot be used. */
  constructor(credentials: TlsCertificate | TlsKeys) {
    const ssl = openSsl();
    const context = ssl.SSL_CTX_new(ssl.TLS_server_method());
    if (context === null) throw new Error(`cannot initialize OpenSSL: ${takeErrors(ssl)}`);
    this.#ssl = ssl;
    this.#context = context;
    this.#keys = "certificate" in credentials ? null : credentials;
    try {
      this.#configure();
      if ("certificate" in credentials) this.#useCertificate(credentials);
      else this.#usePreSharedKeys();
    } catch (error) {
      this.free();
      throw error;
    }
  }

  /** Starts TLS on a connected, non-blocking socket. The caller still owns the socket. */
  accept(fd: number): TlsStream {
    const stream = this.#ssl.SSL_new(this.#context);
    if (stream === null || this.#ssl.SSL_set_fd(stream, fd) !== 1) {
      this.#ssl.SSL_free(stream);
      throw new Error(`OpenSSL cannot create a connection: ${takeErrors(this.#ssl)}`);
    }
    return new TlsStream(this.#ssl, stream, this.#keys);
  }

  /** Frees the context. Existing streams remain usable. */
  free(): void {
    this.#ssl.SSL_CTX_free(this.#context);
  }

  #configure(): void {
    const all = Object.values(OPTIONS).reduce((sum, option) => sum | option);
    this.#ssl.SSL_CTX_set_options(this.#context, all);
    this.#control(CONTROL.LEAST_VERSION, TLS_1_2);
    this.#control(CONTROL.CACHE_MODE, 0);
    this.#control(CONTROL.MODE, MODE_ACCEPT_MOVING_WRITE_BUFFER);
    this.#control(CONTROL.READ_AHEAD, 1);
    this.#ssl.SSL_CTX_set_num_tickets(this.#context, 0n);
    this.#check(this.#ssl.SSL_CTX_set_ciphersuites(this.#context, cString(SUITES)), "TLS 1.3");
  }

  /** Loads the server's certificate, and requires client certificates if `ca` is set. */
  #useCertificate({ certificate, key, ca }: TlsCertificate): void {
    const ssl = this.#ssl;
    const context = this.#context;
    ssl.SSL_CTX_set_default_passwd_cb_userdata(context, Deno.UnsafePointer.of(NO_PASSPHRASE));
    this.#check(ssl.SSL_CTX_set_cipher_list(context, cString(CERTIFICATE_CIPHERS)), "TLS 1.2");
    this.#check(ssl.SSL_CTX_use_certificate_chain_file(context, cString(certificate)), certificate);
    this.#check(ssl.SSL_CTX_use_PrivateKey_file(context, cString(key), FILETYPE_PEM), key);
    this.#check(ssl.SSL_CTX_check_private_key(context), key);
    if (ca === undefined) return;
    this.#check(ssl.SSL_CTX_load_verify_file(context, cString(ca)), ca);
    const names = ssl.SSL_load_client_CA_file(cString(ca));
    this.#check(names === null ? 0 : 1, ca);
    ssl.SSL_CTX_set_client_CA_list(context, names);
    if (Deno.readTextFileSync(ca).includes("BEGIN X509 CRL")) {
      ssl.X509_STORE_set_flags(ssl.SSL_CTX_get_cert_store(context), VERIFY_REVOCATIONS);
    }
    ssl.SSL_CTX_set_verify(context, VERIFY_PEER | VERIFY_FAIL_IF_NO_PEER_CERT, null);
  }

  #usePreSharedKeys(): void {
    this.#check(this.#ssl.SSL_CTX_set_cipher_list(this.#context, cString(KEY_CIPHERS)), "TLS 1.2");
    this.#control(CONTROL.DH_AUTO, 1);
    pskCallback ??= createPskCallback();
    this.#ssl.SSL_CTX_set_psk_server_callback(this.#context, pskCallback.pointer);
  }

  #control(what: number, value: number): void {
    this.#ssl.SSL_CTX_ctrl(this.#context, what, BigInt(value), null);
  }

  #check(result: number, what: string): void {
    if (result !== 1) throw new Error(`${what} cannot be used: ${takeErrors(this.#ssl)}`);
  }
}

/** One TLS connection. After a method has thrown, only `free` may be called. */
export class TlsStream {
  readonly #ssl: OpenSsl;
  readonly #stream: Deno.PointerObject;
  readonly #keys: TlsKeys | null;
  #unknownIdentity: string | null = null;

  /** Use {@linkcode TlsContext.accept}. */
  constructor(ssl: OpenSsl, stream: Deno.PointerObject, keys: TlsKeys | null) {
    this.#ssl = ssl;
    this.#stream = stream;
    this.#keys = keys;
  }

  /**
   * Continues the handshake. Returns true once it has completed, including any authentication of
   * the client.
   */
  handshake(): boolean {
    [currentKeys, unknownIdentity] = [this.#keys, null];
    const result = this.#ssl.SSL_accept(this.#stream);
    currentKeys = null;
    this.#unknownIdentity = unknownIdentity;
    if (result !== 1) return this.#failed(result) === TLS_END ? this.#hungUp() : false;
    // Even a successful handshake can leave entries in the error queue.
    takeErrors(this.#ssl);
    return true;
  }

  /**
   * Reads at most one record. Returns the number of bytes, {@linkcode TLS_AGAIN} or {@linkcode
   * TLS_END}.
   */
  read(bytes: Uint8Array<ArrayBuffer>): number {
    const result = this.#ssl.SSL_read(this.#stream, bytes, bytes.length);
    return result > 0 ? result : this.#failed(result);
  }

  /**
   * Writes all of `bytes` and returns their number, or returns {@linkcode TLS_AGAIN}. In that case
   * some may already have been sent, so the next call must begin with the same bytes.
   */
  write(bytes: Uint8Array<ArrayBuffer>): number {
    const result = this.#ssl.SSL_write(this.#stream, bytes, bytes.length);
    return result > 0 ? result : this.#failed(result);
  }

  /** Sends close_notify. Returns false if the socket would block. */
  end(): boolean {
    const result = this.#ssl.SSL_shutdown(this.#stream);
    const full = result < 0 &&
      this.#ssl.SSL_get_error(this.#stream, result) === ERROR.WANT_WRITE;
    // Ignore other errors, because a disconnected client does not need the notification.
    takeErrors(this.#ssl);
    return !full;
  }

  /** Frees the stream without closing the socket. */
  free(): void {
    this.#ssl.SSL_free(this.#stream);
  }

  #failed(result: number): number {
    const errno = lastErrno();
    switch (this.#ssl.SSL_get_error(this.#stream, result)) {
      case ERROR.WANT_READ:
      case ERROR.WANT_WRITE:
        return TLS_AGAIN;
      case ERROR.ZERO_RETURN:
        return TLS_END;
      case ERROR.SYSCALL:
        takeErrors(this.#ssl);
        if (errno === 0 || errno === ERRNO.EAGAIN) return TLS_END;
        throw new Error(errnoText(errno));
      default:
        throw new Error(this.#describeFailure());
    }
  }

  #hungUp(): never {
    throw new Error("the client closed the connection");
  }

  /**
   * Describes the failure, including the unknown PSK identity or the certificate error if there is
   * one.
   */
  #describeFailure(): string {
    const why = takeErrors(this.#ssl);
    if (this.#unknownIdentity !== null) {
      return `${why}: no key for ${JSON.stringify(this.#unknownIdentity)}`;
    }
    const fault = this.#ssl.SSL_get_verify_result(this.#stream);
    if (fault === 0n) return why;
    return `${why}: ${textAt(this.#ssl.X509_verify_cert_error_string(fault)!)}`;
  }
}

function createPskCallback() {
  return new Deno.UnsafeCallback(
    { parameters: ["pointer", "pointer", "pointer", "u32"], result: "u32" },
    (_stream, name, key, room) => keyFor(name, key, room),
  );
}

/**
 * Copies the client's pre-shared key to `key`. Returns its length, or 0 if the client is unknown.
 */
function keyFor(name: Deno.PointerValue, key: Deno.PointerValue, room: number): number {
  if (name === null || key === null) return 0;
  // Decode leniently, because the name can be invalid UTF-8 and a callback must not throw.
  const client = new TextDecoder().decode(bytesAt(name));
  const bytes = currentKeys?.get(client);
  if (bytes === undefined || bytes.length > room) {
    unknownIdentity = client;
    return 0;
  }
  new Uint8Array(Deno.UnsafePointerView.getArrayBuffer(key, bytes.length)).set(bytes);
  return bytes.length;
}

/** Copies the bytes of a NUL-terminated string. */
function bytesAt(pointer: Deno.PointerObject): Uint8Array {
  const view = new Deno.UnsafePointerView(pointer);
  const bytes: number[] = [];
  for (let byte = view.getUint8(0); byte !== 0; byte = view.getUint8(bytes.length)) {
    bytes.push(byte);
  }
  return Uint8Array.from(bytes);
}
