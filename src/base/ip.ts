/** Converts IP and MAC addresses between text and bytes in network order. */

/** Parses a dotted quad. Leading zeroes are invalid, because they may mean octal (RFC 6943). */
export function parseIpv4(text: string): Uint8Array<ArrayBuffer> | undefined {
  const parts = text.split(".");
  if (parts.length !== 4) return undefined;
  const bytes = new Uint8Array(4);
  for (const [index, part] of parts.entries()) {
    if (!/^(0|[1-9][0-9]{0,2})$/.test(part) || Number(part) > 255) return undefined;
    bytes[index] = Number(part);
  }
  return bytes;
}

/** Parses an IPv6 address in any form of RFC 4291. An address with a zone is invalid. */
export function parseIpv6(text: string): Uint8Array<ArrayBuffer> | undefined {
  const halves = text.split("::");
  if (halves.length > 2) return undefined;
  const head = parseGroups(halves[0]!, halves.length === 1);
  const tail = halves.length === 2 ? parseGroups(halves[1]!, true) : [];
  if (head === undefined || tail === undefined) return undefined;
  const gap = 16 - head.length - tail.length;
  // "::" stands for at least one group of zeroes.
  if (halves.length === 1 ? gap !== 0 : gap < 2) return undefined;
  return Uint8Array.from([...head, ...new Array<number>(gap).fill(0), ...tail]);
}

function parseGroups(text: string, mayEndInQuad: boolean): number[] | undefined {
  if (text === "") return [];
  const bytes: number[] = [];
  const parts = text.split(":");
  for (const [index, part] of parts.entries()) {
    if (mayEndInQuad && index === parts.length - 1 && part.includes(".")) {
      const quad = parseIpv4(part);
      if (quad === undefined) return undefined;
      bytes.push(...quad);
    } else {
      if (!/^[0-9a-fA-F]{1,4}$/.test(part)) return undefined;
      const value = parseInt(part, 16);
      bytes.push(value >> 8, value & 0xff);
    }
  }
  return bytes;
}

/** Returns the 4 or 16 bytes of an IP address. Throws a RangeError if the text is invalid. */
export function ipBytes(text: string): Uint8Array<ArrayBuffer> {
  const bytes = parseIpv4(text) ?? parseIpv6(text);
  if (bytes === undefined) throw new RangeError(`"${text}" is not an IPv4 or IPv6 address`);
  return bytes;
}

/** Formats an address of 4 or 16 bytes. IPv6 addresses get the canonical form of RFC 5952. */
export function formatIp(bytes: Uint8Array | readonly number[]): string {
  if (bytes.length === 4) return bytes.join(".");
  if (bytes.length !== 16) {
    throw new RangeError(`an IP address has 4 or 16 bytes, not ${bytes.length}`);
  }
  const words = Array.from({ length: 8 }, (_, i) => (bytes[2 * i]! << 8) | bytes[2 * i + 1]!);
  // The longest run of two or more zero groups becomes "::". In a tie, the first run is used.
  let start = -1;
  let longest = 1;
  for (let i = 0; i < 8; i++) {
    let run = 0;
    while (i + run < 8 && words[i + run] === 0) run++;
    if (run > longest) [start, longest] = [i, run];
  }
  const hex = (part: number[]) => part.map((word) => word.toString(16)).join(":");
  if (start < 0) return hex(words);
  return `${hex(words.slice(0, start))}::${hex(words.slice(start + longest))}`;
}

/** Formats six bytes as in `02:00:5e:10:00:01`. */
export function formatMac(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(":");
}

/** An IP address or a host name, with a port. */
export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** Formats `HOST:PORT`, with brackets around an IPv6 address. */
export function formatEndpoint({ host, port }: HostPort): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/**
 * The metric that a route has in the kernel. For IPv6, the kernel turns 0 into its usual 1024. The
 * default is just below that, because equal metrics would balance the traffic between two routes.
 */
export function metricOf(
  { destination, metric }: { readonly destination: string; readonly metric?: number | undefined },
): number {
  if (!destination.includes(":")) return metric ?? 0;
  return metric === 0 ? 1024 : metric ?? 1023;
}
