/** Which files in a mount point are the work of a package upgrade, and which hold data. */
import assert from "node:assert/strict";
import { listFiles, type Listing } from "../../src/resource/mount/file_listing.ts";
import { packageRuns } from "../../src/resource/mount/package_runs.ts";
import { type Packages, withoutPackageWrites } from "../../src/resource/mount/package_writes.ts";
import { strayProblems } from "../../src/status/health/stray_problems.ts";
import type { Survey } from "../../src/status/health/survey.ts";
import type { GroupStatus } from "../../src/status/types.ts";
import { must } from "../e2e/network.ts";
import { eventually, never, sh, withDirectory } from "./fixtures.ts";

const [OLD, MOUNTED, BETWEEN, UPGRADE] = [1000, 2000, 3000, 4000];
const PACKAGES: Packages = {
  runs: () => Promise.resolve([{ from: UPGRADE - 100, to: UPGRADE + 100 }]),
  contains: (path) => Promise.resolve(path === "/srv/index.html"),
  systemFileSize: (path) => Promise.resolve(path === "/etc/hosts" ? 98 : undefined),
};

// Breaks when an upgrade causes a warning at the next failover, or excuses mail that arrived during it.
Deno.test("only the files that a package has touched are disregarded", async () => {
  const sizes = new Map([["lock.mdb", 8192], ["data.mdb", 4096], ["root", 500]]);
  const cases = [
    ["a marker", "restart", 0, UPGRADE, UPGRADE, false],
    ["a lock file", "lock.mdb", 8192, UPGRADE, UPGRADE, false],
    ["a new owner", "data.mdb", 4096, OLD, UPGRADE, false],
    ["an unpacked file", "index.html", 70, BETWEEN, UPGRADE, false],
    ["a copy in a chroot", "postfix/etc/hosts", 98, BETWEEN, BETWEEN, false],
    ["mail during the upgrade", "maildrop/038B2", 96, UPGRADE, UPGRADE, true],
    ["a mailbox that grew during the upgrade", "root", 900, UPGRADE, UPGRADE, true],
    ["an earlier write with a new owner", "data.mdb", 4096, BETWEEN, UPGRADE, true],
    ["a write in place", "data.mdb", 4096, BETWEEN, BETWEEN, true],
    ["an edited file of a package", "index.html", 70, BETWEEN, BETWEEN, true],
    ["another file in a chroot", "etc/hosts", 99, UPGRADE, UPGRADE, true],
    ["a file that BusyBox has listed", "etc/none", NaN, NaN, NaN, true],
  ] as const;
  for (const [what, path, size, modified, changed, isData] of cases) {
    const files = [{ path, size, modified, changed }];
    const left = await withoutPackageWrites("/srv", files, { time: MOUNTED, sizes }, PACKAGES);
    assert.equal(left.length === 1, isData, what);
  }
});

withDirectory("the runs of dpkg are read from its log, also after a rotation", async (dir) => {
  const run = (hour: string) =>
    `2026-03-01 ${hour}:00:00 startup archives unpack\n2026-03-01 ${hour}:00:07 status x\n`;
  Deno.writeTextFileSync(`${dir}/dpkg.log`, run("12") + run("13"));
  Deno.writeTextFileSync(`${dir}/dpkg.log.2`, run("11"));
  await must(["gzip", `${dir}/dpkg.log.2`]);
  const runs = (await packageRuns(never(), dir)).sort((a, b) => a.from - b.from);
  assert.deepEqual(
    runs.map(({ from, to }) => [new Date(from).getHours(), to - from]),
    [[11, 8000], [12, 8000], [13, 8000]],
  );
});

withDirectory("a listing has the changed files and the sizes of all files", async (dir) => {
  await must(sh(`mkdir ${dir}/m; echo old >${dir}/m/old; touch ${dir}/stamp`));
  const modified = (name: string) => Deno.statSync(`${dir}/${name}`).mtime!.getTime();
  await eventually("a later time", () => {
    Deno.writeTextFileSync(`${dir}/m/a b`, "x");
    return modified("m/a b") > modified("stamp");
  });
  const listing: Listing = { changed: [], unlisted: 0, sizes: new Map() };
  await listFiles(
    { directory: `${dir}/m`, stamp: `${dir}/stamp`, entered() {} },
    listing,
    never(),
  );
  assert.deepEqual(listing.changed.map(({ path, size }) => [path, size]), [["a b", 1]]);
  assert.ok(Math.abs(listing.changed[0]!.changed - modified("m/a b")) < 2);
  assert.deepEqual(listing.sizes, new Map([["old", 4], ["a b", 1]]));
});

// Breaks when the remedy for stranded mail only shows the messages.
Deno.test("the remedy for hidden mail moves it into the mounted queue", () => {
  const commands = (values?: string[]) => {
    const report = { code: "hidden-files", name: "mail", node: "b", detail: "", values };
    const survey = { reports: (code: string) => code === report.code ? [report] : [] };
    const [problem] = strayProblems(survey as unknown as Survey, { name: "mail" } as GroupStatus);
    return problem!.remedies[0]!.steps.flatMap(({ command }) => command ?? []);
  };
  assert.deepEqual(commands(), ["bascule cleanup mail"]);
  assert.match(commands(["/a b", "/a b/maildrop"])[0]!, /mv -n .* '\/a b' '\/a b\/maildrop'$/);
});
