import assert from "node:assert/strict";
import { configOf, problemsOf, SAMPLE } from "./sample.ts";

const withStores = (path: string) =>
  ["a", "b"].reduce(
    (text, node) => text.replace(`${node} = { disk`, `${node} = { store = "${path}", disk`),
    SAMPLE,
  );
const STORES = withStores("/var/data.store");
const TABLE = "\n[volumes.data.snapshots]\n";

Deno.test("a volume has snapshot settings only if its replicas have stores", () => {
  assert.doesNotMatch(JSON.stringify(configOf(SAMPLE)), /snapshots|store/);
  assert.equal(configOf(STORES).volumes[0]!.snapshots!.freeze, true);
  assert.equal(configOf(STORES + TABLE).hash, configOf(STORES).hash);
});

Deno.test("invalid snapshot settings are explained", () => {
  const { disk } = configOf(SAMPLE).volumes[0]!.replicas[0]!;
  const cases: [string, RegExp][] = [
    [SAMPLE + TABLE, /need a store on every replica/],
    [SAMPLE.replace("{ disk =", '{ store = "/a", disk ='), /need a store on every replica/],
    [withStores(disk), /store: .*disk/],
    [withStores("/srv/s").replace('"volume:data",', '$& "mount:/srv",'), /is on mount:\/srv/],
    [`${STORES}${TABLE}size = "4KiB"`, /between 1MiB and 1TiB/],
    [`${SAMPLE}\n[volumes.data.offsite]\nto = "/a"`, /need a store on every replica/],
    [`${STORES}\n[volumes.data.offsite]\nto = "lyon:/a"`, /not a valid location/],
    [`${STORES}\n[volumes.data.offsite]\nto = "/a"\nwarn_after = "1m"`, /longer than every/],
  ];
  for (const [text, problem] of cases) assert.match(problemsOf(text).join("\n"), problem);
});
