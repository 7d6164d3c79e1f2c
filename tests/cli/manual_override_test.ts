/** Tests the warnings that precede a forced promotion. */
import assert from "node:assert/strict";
import { promotionRisk } from "../../src/cli/operate/manual_override.ts";
import type { GroupConfig } from "../../src/config/types.ts";
import type { GroupStatus } from "../../src/status/types.ts";
import { DOCUMENT } from "../status/fixtures.ts";

const GROUP = { name: "web", resources: [{ kind: "volume", volume: "data" }] };

/** Returns the warning for a given group state and in-sync set. */
function risk(group: Partial<GroupStatus>, upToDate: readonly string[]): string {
  const groups = [{ ...DOCUMENT.groups[0]!, ...group }];
  const volumes = [{ ...DOCUMENT.volumes[0]!, upToDate }];
  const document = { ...DOCUMENT, groups, volumes };
  return promotionRisk(document, GROUP as unknown as GroupConfig, "node1").join("\n");
}

Deno.test("a forced promotion warns that an unreachable node may still be serving", () => {
  assert.match(
    risk({ owner: null, state: "unknown" }, []),
    /^group web: node1 does not know which node is active\. .* MAY STILL BE SERVING CLIENTS\. Check/,
  );
  assert.match(
    risk({ owner: "node2", state: "unknown" }, []),
    /^group web: the last known active node is node2 .* is unreachable and MAY STILL BE SERVING/,
  );
  assert.match(
    risk({ owner: null, state: "stopped" }, []),
    /^group web: no node is recorded as active \(epoch \d+\)\. The group is stopped$/m,
  );
});

Deno.test("a forced promotion names the replica whose writes are lost, by node or by id", () => {
  assert.match(
    risk({}, ["node2"]),
    /all acknowledged writes are on node2\n +DATA LOSS .*: any writes that n/,
  );
  assert.match(
    risk({}, ["0a1b"]),
    /all acknowledged writes are on replica 0a1b\n +DATA LOSS .*: any writes that r/,
  );
});
