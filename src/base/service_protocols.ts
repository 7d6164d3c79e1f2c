// deno-lint-ignore-file no-control-regex
/**
 * The protocols in which endpoints, health checks and named checks ask a service for an answer. No
 * dialog needs credentials, and each ends as the server expects, so that it counts no error against the
 * node. The strings contain one byte in each character.
 */

/** A short exchange over TCP. The patterns are matched against all that the server has sent. */
export interface Dialog {
  /** Absent if the server speaks first. */
  readonly request?: (url: URL) => string;
  /** An answer with which a working server turns clients away, as during a recovery or an overload. */
  readonly busy: RegExp;
  /** Any other answer. A refusal to let this node log in counts too. */
  readonly served: RegExp;
  /** The answers among these that are such a refusal. */
  readonly refused?: RegExp;
  /**
   * What ends the session. A function is called with each message of the server, and returns the reply,
   * undefined to wait, or null to close the connection.
   */
  readonly farewell: string | ((message: string) => string | null | undefined);
}

/** One scheme of a URL. */
export interface ServiceProtocol {
  /** The default port, or 0 if the URL must specify one. */
  readonly port: number;
  /** The default port of the scheme with the suffix "s", which uses TLS from the start. */
  readonly tlsPort?: number;
  /** Whether servers write each connection to their system log by default. */
  readonly isLogged?: true;
  /** What the URL may contain besides the host and the port. */
  readonly takes?: "path" | "name" | "account";
  readonly dialog?: Dialog;
}

/** The milliseconds between two successful requests in a protocol with `isLogged`. */
export const LOGGED_INTERVAL = 30_000;

/** RFC 5321 and RFC 959. A command before the last line of the greeting is an offence to postscreen. */
const NUMBERED_GREETING: Dialog = {
  busy: /^([14]\d\d|554)[ -]/,
  served: /^(220|521|530|550)[ -]/,
  refused: /^5/,
  farewell: (message) => /^(220|5\d\d) /m.test(message) ? "QUIT\r\n" : undefined,
};

/** RFC 4511: an anonymous bind and an unbind. The result codes 51 and 52 are busy and unavailable. */
const LDAP: Dialog = {
  request: () => "\x30\x0c\x02\x01\x01\x60\x07\x02\x01\x03\x04\x00\x80\x00",
  busy: /^\x30[^]{1,5}\x02\x01\x01\x61[^]{1,5}\x0a\x01[\x33\x34]/,
  served: /^\x30[^]{1,5}\x02\x01\x01\x61[^]{1,5}\x0a\x01[^]/,
  refused: /^\x30[^]{1,5}\x02\x01\x01\x61[^]{1,5}\x0a\x01[^\0]/,
  farewell: "\x30\x05\x02\x01\x02\x42\x00",
};

/**
 * PostgreSQL logs every login that it rejects. Without an account in the URL, the request is therefore
 * GSSENCRequest, which a new server process answers before it consults pg_hba.conf.
 */
const POSTGRESQL: Dialog = {
  request: ({ username, pathname }) => {
    if (username === "") return "\0\0\0\x08\x04\xd2\x16\x30";
    const body = `\0\x03\0\0user\0${bytesOf(username)}\0database\0${
      bytesOf(pathname.slice(1) || username)
    }\0\0`;
    return `\0\0${String.fromCharCode((body.length + 4) >> 8, (body.length + 4) & 255)}${body}`;
  },
  busy: /^E[^]*\0C(57P03|53300)\0/,
  served: /^([GN]$|R\0\0|E[^]*(\0C\w{5}\0|\n\0$))/,
  refused: /^E/,
  // A client may leave when it is asked for a password. After AuthenticationOk it sends Terminate.
  farewell: (message) => {
    if (/Z\0\0\0\x05I$/.test(message)) return "X\0\0\0\x04";
    return /^(R\0\0\0\x08\0\0\0\0|[SK])/.test(message) ? undefined : null;
  },
};

/**
 * MySQL and MariaDB block a host after `max_connect_errors` incomplete handshakes. A failed login is no
 * such error, so the farewell is a login without a password. The errors 1040 and 1053 are busy.
 */
const MYSQL: Dialog = {
  busy: /^[^]{3}\0\xff[\x10\x1d]\x04/,
  served: /^[^]{3}\0(\x0a|\xff[^]{2})/,
  refused: /^[^]{3}\0\xff/,
  farewell: (message) => {
    const packet = (body: string) =>
      String.fromCharCode(body.length, 0, 0, message.charCodeAt(3) + 1) + body;
    if (message.startsWith("\0\x0a", 3)) {
      return packet(`\x01\x82\x08\0\0\0\0\x01\x21${"\0".repeat(23)}bascule\0\0\0`);
    }
    // An anonymous account has let the login succeed, so it is followed by COM_QUIT.
    if (message[4] === "\0") return "\x01\0\0\0\x01";
    // The server asks for another method of authentication. A short signature is a handshake error.
    return message[4] === "\xfe"
      ? packet(/ed25519/.test(message) ? "\0".repeat(64) : "")
      : undefined;
  },
};

const PROTOCOLS: Readonly<Record<string, ServiceProtocol>> = {
  tcp: { port: 0 },
  http: { port: 80, tlsPort: 443, takes: "path" },
  dns: { port: 53, takes: "name" },
  smtp: { port: 25, tlsPort: 465, isLogged: true, dialog: NUMBERED_GREETING },
  ftp: { port: 21, isLogged: true, dialog: NUMBERED_GREETING },
  imap: {
    port: 143,
    tlsPort: 993,
    isLogged: true,
    // Dovecot sends a preliminary OK while its authentication process hangs.
    dialog: {
      busy: /^\* BYE/,
      served: /^\* (OK|PREAUTH)(?! Waiting for auth).*\r?\n/m,
      farewell: "a LOGOUT\r\n",
    },
  },
  pop3: {
    port: 110,
    tlsPort: 995,
    isLogged: true,
    dialog: { busy: /^-ERR/, served: /^\+OK/, farewell: "QUIT\r\n" },
  },
  ldap: { port: 389, tlsPort: 636, dialog: LDAP },
  postgresql: { port: 5432, takes: "account", dialog: POSTGRESQL },
  mysql: { port: 3306, isLogged: true, dialog: MYSQL },
  redis: {
    port: 6379,
    dialog: {
      request: () => "PING\r\n",
      busy: /^-(LOADING|BUSY|MASTERDOWN|MISCONF|ERR max)/,
      served: /^[+-].*\r\n/,
      refused: /^-/,
      farewell: "QUIT\r\n",
    },
  },
};

/** The schemes, without those for TLS. */
export const SERVICE_SCHEMES: readonly string[] = Object.keys(PROTOCOLS);

/** Returns the protocol of a URL with the default port of its scheme, or undefined if it is unknown. */
export function protocolOf(url: string): ServiceProtocol & { readonly isTls: boolean } | undefined {
  const scheme = url.slice(0, url.indexOf(":")).replace(/^postgres$/, "postgresql");
  if (Object.hasOwn(PROTOCOLS, scheme)) return { ...PROTOCOLS[scheme]!, isTls: false };
  const plain = Object.entries(PROTOCOLS).find(([name]) => `${name}s` === scheme)?.[1];
  return plain?.tlsPort === undefined ? undefined : { ...plain, port: plain.tlsPort, isTls: true };
}

/** The user in the endpoints that bascule proposes for PostgreSQL. The role need not exist. */
export const ENDPOINT_USER = "bascule";

/** Whether PostgreSQL has rejected a login, which it logs. `text` is all that the server has sent. */
export function isRejectedLogin(text: string): boolean {
  return /^(R\0\0\0\x08\0\0\0\0)?E/.test(text);
}

/** Removes the account from a URL, so that a request does not begin a login. */
export function withoutLogin(url: string): string {
  return url.replace(/^(postgres(?:ql)?:\/\/)[^/@]*@([^/]*).*/, "$1$2");
}

/** Whether a request shows more than that the kernel accepts connections. */
export function needsAnswer(url: string): boolean {
  return !url.startsWith("tcp:");
}

/** Decodes the percent signs of a part of a URL. */
function bytesOf(encoded: string): string {
  return encoded.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}
