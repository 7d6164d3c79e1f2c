/** Measures commits that change a file's size, and therefore go through the journal of ext4. */
import type { Lab } from "../lab.ts";
import { compare } from "./contenders.ts";
import { withDelay } from "./writes.ts";

const APPENDS = 600;
const TRANSACTIONS = 200;

/** Each script makes this many commits in `$file`. SQLite commits each statement by default. */
const WORKLOADS = [
  {
    name: "4k append with O_DSYNC",
    commits: APPENDS,
    script: `dd if=/dev/zero of=$file bs=4k count=${APPENDS} oflag=dsync status=none`,
  },
  {
    name: "SQLite insert",
    commits: 1 + TRANSACTIONS,
    script: `{ echo 'create table t(x);'
      printf 'insert into t values(%d);\\n' {1..${TRANSACTIONS}}; } | sqlite3 -bail $file`,
  },
];

/** Compares the commits per second, also over a slower network, where each round trip shows. */
export async function compareJournalCommits(lab: Lab, rounds: number): Promise<void> {
  const run = async (network: string) => {
    for (const { name, commits, script } of WORKLOADS) {
      await compare(lab, rounds, async ({ mount }) => {
        const times = await lab.a.must(`set -e
          file=${mount}/growing; began=$EPOCHREALTIME
          ${script}
          echo $began $EPOCHREALTIME; rm $file; sync`);
        const [began, ended] = times.split(" ").map(Number);
        return { [name + network]: commits / (ended! - began!) };
      });
    }
  };
  // The first start of a program loads it from the guest's disk.
  await lab.a.must("sqlite3 :memory: 'select 1'");
  await run("");
  await withDelay(lab, 1, () => run(", delayed network"));
}
