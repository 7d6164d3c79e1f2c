/**
 * Parses the head of an HTTP request. Only the part of RFC 9112 that requests without a body need
 * is implemented.
 *
 * @module
 */

import { parseIp } from "../../config/values/address.ts";

/** The parts of a valid request that the server uses. */
export interface RequestHead {
  readonly method: string;
  /** The percent-decoded path, without the query. */
  readonly path: string;
  /** The requested host in lower case, without the port. It is null if HTTP/1.0 names none. */
  readonly host: string | null;
}

/** Why a request is refused. */
export interface Refusal {
  readonly status: number;
  readonly text: string;
}

/** The syntax of a header name. */
const TOKEN = /^[!#$%&'*+.^`|~\w-]+$/;

/** The absolute form of a request target (RFC 9112, 3.2.2), split into its host and the rest. */
const ABSOLUTE = /^https?:\/\/([^/?#@]+)([/?#].*)?$/i;

/** Parses the request line and the headers. It takes linear time even for hostile input. */
export function parseHead(text: string): RequestHead | Refusal {
  const [first = "", ...lines] = text.split(/\r?\n/);
  const [, method = "", written = "", minor] =
    /^([A-Z]{1,20}) ([\x21-\x7e]+) HTTP\/1\.([01])$/.exec(first) ?? [];
  const [, authority, rest = ""] = ABSOLUTE.exec(written) ?? [];
  const target = authority === undefined ? written : rest.replace(/^\/?/, "/");
  if (!target.startsWith("/")) {
    return { status: 400, text: "malformed request line: expected METHOD /PATH HTTP/1.1" };
  }
  const hosts: string[] = [];
  for (const line of lines) {
    const colon = Math.max(0, line.indexOf(":"));
    const name = line.slice(0, colon);
    if (!TOKEN.test(name) || line.includes("\r")) {
      return { status: 400, text: "malformed request header" };
    }
    if (name.toLowerCase() === "host") hosts.push(line.slice(colon + 1).trim());
  }
  if (hosts.length > 1 || (hosts.length === 0 && minor === "1")) {
    return { status: 400, text: "the request must have exactly one Host header" };
  }
  const path = decoded(target.replace(/[?#].*$/, ""));
  if (path === null) return { status: 400, text: "malformed request path" };
  const host = authority ?? hosts[0];
  return { method, path, host: host === undefined ? null : withoutPort(host) };
}

/**
 * Whether a request may use this host name. This prevents DNS rebinding, in which a foreign web
 * page points its own name at this machine to read the responses. IP addresses cannot be abused in
 * that way, so they are always allowed.
 *
 * @param nodes node names, which must match exactly because one may be a public domain like `app`
 * @param names configured names, whose subdomains match too
 */
export function isAllowedHost(
  host: string | null,
  nodes: readonly string[],
  names: readonly string[],
): boolean {
  if (host === null || host === "localhost" || parseIp(host) !== undefined) return true;
  return nodes.includes(host) ||
    names.some((name) => host === name || host.endsWith(`.${name}`));
}

function withoutPort(host: string): string {
  return host.replace(/:\d*$/, "").replace(/^\[(.*)\]$/, "$1").replace(/\.$/, "").toLowerCase();
}

function decoded(path: string): string | null {
  try {
    return decodeURIComponent(path);
  } catch {
    return null;
  }
}
