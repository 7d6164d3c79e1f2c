/**
 * A service that keeps a counter in a file on the volume, and a client that reaches it through the
 * virtual IP address. A counter that decreases reveals a lost write or a stale file system.
 *
 * @module
 */
import assert from "node:assert/strict";
import type { Lab } from "./lab.ts";
import { type Plan, VIRTUAL_ADDRESS } from "./plan.ts";

/**
 * The service first prints the value that it reads, which works from the cache even on a dead
 * mount. It then prints the incremented value after syncing it.
 */
const SERVICE = `
count=(); [ ! -e count ] || mapfile count <count || exit
[ \${#count[@]} = 0 ] || echo "read \${#count[@]}"
echo >>count && mapfile count <count && sync count . && echo "synced \${#count[@]}"
`;
const CLIENT = `
for ((;;)); do
  busybox timeout 5 busybox nc -w 2 ${VIRTUAL_ADDRESS} 7000 <&5 >>/run/counted
  read -r -t 1 -u 5
done 5<> <(:)
`;

function counterOn(type: Plan["type"], sizeMiB: number, packages: string[] = []): Plan {
  const listen =
    '"/usr/bin/socat", "TCP-LISTEN:7000,fork,reuseaddr", "EXEC:bash /etc/count,nofork"';
  return {
    type,
    sizeMiB,
    deadtime: 5,
    resources: [
      '{ kind = "mount", path = "/srv", fsck = "always" }',
      `{ kind = "process", name = "counter", command = [${listen}], directory = "/srv" }`,
    ],
    files: { "/etc/count": SERVICE, "/etc/count-client": CLIENT },
    packages,
  };
}

/** A plan that runs the counter on each file system type, with the smallest possible volume. */
export const COUNTERS = {
  ext4: counterOn("ext4", 32),
  xfs: counterOn("xfs", 304),
  btrfs: counterOn("btrfs", 256, ["btrfs-progs"]),
} as const;

/**
 * Returns the highest value that the service has confirmed as synced. Fails if the client later saw
 * a lower one.
 */
export async function counted(lab: Lab): Promise<number> {
  const seen = await lab.witness.must(
    "[ -e /run/counted ] || { : >/run/counted; bash /etc/count-client &>/dev/null & }\n" +
      'echo "$(</run/counted)"',
  );
  let synced = 0;
  for (const [line, what, number] of seen.matchAll(/^(read|synced) (\d+)$/gm)) {
    const least = what === "read" ? synced : synced + 1;
    assert.ok(Number(number) >= least, `the counter decreased: ${line}, after synced ${synced}`);
    if (what === "synced") synced = Number(number);
  }
  return synced;
}

/**
 * Waits until the client is being served. Two increments are required, because one may have been in
 * flight.
 */
export async function waitForCount(lab: Lab): Promise<void> {
  const before = await counted(lab);
  await lab.until("the counter advances", async () => await counted(lab) > before + 1);
}
