/**
 * Selects the proxy of a request from the environment. Unlike in curl, a variable in capitals takes
 * precedence, and a proxy without a port has the default port of its scheme.
 */
import { BlockList, isIPv4, isIPv6 } from "node:net";

/** A proxy, and the login that it needs. */
export interface HttpProxy {
  readonly url: string;
  readonly basicAuth?: Deno.BasicAuth;
}

/** The host of a URL, without the brackets of an IPv6 address. */
export function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, "");
}

/** Decodes a part of a URL. An invalid escape leaves the text unchanged. */
export function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** The proxy that `http_proxy`, `https_proxy`, `all_proxy` and `no_proxy` specify, or null. */
export function defaultProxy(target: URL): HttpProxy | null {
  const written = variable(`${target.protocol.slice(0, -1)}_proxy`) || variable("all_proxy");
  const url = URL.parse(written.includes("://") ? written : `http://${written}`);
  const exemptions = variable("no_proxy").toLowerCase().match(/[^\s,]+/g) ?? [];
  if (url === null || exemptions.some((each) => covers(each, hostOf(target)))) return null;
  const basicAuth = { username: decoded(url.username), password: decoded(url.password) };
  return { url: `${url.protocol}//${url.host}`, ...(url.username !== "" && { basicAuth }) };
}

function variable(name: string): string {
  return Deno.env.get(name.toUpperCase()) ?? Deno.env.get(name) ?? "";
}

/** An exemption is `*`, a domain with its subdomains, an address or a network. */
function covers(exemption: string, host: string): boolean {
  if (exemption === "*") return true;
  const family = familyOf(host);
  if (family === undefined) return `.${host}`.endsWith(`.${exemption.replace(/^\./, "")}`);
  const [, base = "", length = Infinity] = /^([^/%]+)(?:\/(\d+))?$/.exec(exemption) ?? [];
  if (familyOf(base) !== family) return false;
  const network = new BlockList();
  network.addSubnet(base, Math.min(Number(length), family === "ipv4" ? 32 : 128), family);
  return network.check(host, family);
}

function familyOf(text: string): "ipv4" | "ipv6" | undefined {
  if (isIPv4(text)) return "ipv4";
  return isIPv6(text) ? "ipv6" : undefined;
}
