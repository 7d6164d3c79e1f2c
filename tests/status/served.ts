/** Reads everything that a status port serves, as a client without any privilege would. */
import assert from "node:assert/strict";

/** The configuration has it under harmless names, and the failing services print it. */
export const MARKER = "k7-tangerine";
const PATHS = [
  "",
  "timeline",
  "page.json",
  "history.json",
  "v1/status",
  "metrics",
  "health",
  "health/volumes",
];

/** The command that prints the responses for all paths, including their status lines. */
export function readingCommand(address: string, port: number, groups: readonly string[]): string[] {
  const script = `for path; do exec 3<>/dev/tcp/${address}/${port} && ` +
    `printf 'GET /%s HTTP/1.0\\r\\nHost: ${address}\\r\\n\\r\\n' "$path" >&3 && cat <&3; done; :`;
  return ["bash", "-c", script, "bash", ...PATHS, ...groups.map((name) => `health/groups/${name}`)];
}

export function assertWithoutMarker(served: string): void {
  assert.deepEqual(served.match(new RegExp(`.{0,120}${MARKER}`, "g")), null);
}
