import assert from "node:assert/strict";
import { scheduledSet } from "../../src/config/constraints/volume_sets.ts";
import { configOf, problemsOf, SAMPLE } from "./sample.ts";

const withStores = (path: string) =>
  ["a", "b"].reduce(
    (text, node) => text.replace(`${node} = { disk`, `${node} = { store = "${path}", disk`),
    SAMPLE,
  );
const STORES = withStores("/var/data.store");
const BACKUP = `${STORES}\n[volumes.data.backup]\nto = "/a"\n`;
const TABLE = "\n[volumes.data.snapshots]\n";

Deno.test("a volume has snapshot settings only if its replicas have stores", () => {
  assert.doesNotMatch(JSON.stringify(configOf(SAMPLE)), /snapshots|store/);
  assert.equal(configOf(STORES).volumes[0]!.snapshots!.freeze, true);
  assert.equal(configOf(STORES + TABLE).hash, configOf(STORES).hash);
});

Deno.test("backups with a time of day are daily by default", () => {
  const hours = (more: string) =>
    configOf(`${BACKUP}at = "02:30"\n${more}`).volumes[0]!.backup!.every! / 3_600_000;
  assert.deepEqual([hours(""), hours('every = "168h"')], [24, 168]);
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
    ...["24:00", "2:30", "02:30 Europe/Nowhere"].map((
      at,
    ): [string, RegExp] => [`${BACKUP}at = "${at}"`, /not a time of day/]),
    [`${BACKUP}at = "02:30"\nevery = "36h"`, /whole number of days/],
  ];
  for (const [text, problem] of cases) assert.match(problemsOf(text).join("\n"), problem);
});

Deno.test("a warning names the copies that cannot capture a group at one moment", () => {
  assert.match(problemsOf(STORES).join(), /warning: the snapshots of group web do not capture/);
  const both = STORES.replaceAll('{ disk = "/dev/sdc"', '$&, store = "/var/logs.store"');
  const cases = [
    ["snapshots", 'every = "1h"', 'every = "1h"\nkeep = 2', true],
    ["snapshots", 'every = "1h"', "", false],
    ["backup", 'to = "/a"\nevery = "24h"', 'to = "/b"\nevery = "24h"', true],
    ["backup", 'to = "/a"\nevery = "24h"', 'to = "/a"\nat = "02:00"', false],
    ["offsite", 'to = "/a"', 'to = "/a"\nevery = "1h"', true],
    ["offsite", 'to = "/a"', 'to = "/b"', false],
  ] as const;
  for (const [table, data, logs, isSet] of cases) {
    const text = `${both}[volumes.data.${table}]\n${data}\n[volumes.logs.${table}]\n${logs}`;
    assert.equal(problemsOf(text).length, isSet ? 0 : 1);
    assert.equal(scheduledSet(configOf(text), "data", table).length, isSet ? 2 : 1);
  }
});
