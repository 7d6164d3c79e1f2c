/**
 * Scenarios in which the name of a running unit comes to mean something else. unit_changes_test.ts runs
 * each one beside a real systemd of its own.
 *
 * Usage: unit_name_scenarios.ts NAME
 */

import assert from "node:assert/strict";
import { LsbKind } from "../../src/resource/kinds/lsb.ts";
import { SystemdKind } from "../../src/resource/kinds/systemd.ts";
import { stopStrays } from "../../src/resource/sweep.ts";
import { abortAfter, lives, never, testContext, TIMES } from "./fixtures.ts";
import { activeState, config, shell } from "./systemd_units.ts";

const UNITS = "/usr/lib/systemd/system";
const RELOAD = "systemctl daemon-reload";

/** Each instance of a service has two processes, and systemd ends only the first. */
function service(name: string, ...lines: string[]): void {
  const start = `ExecStart=/bin/sh -c 'sleep 1000 & echo $$$$ $$! >>/run/pids; exec sleep 1000'`;
  const text = ["[Service]", start, "KillMode=process", ...lines, ""].join("\n");
  Deno.writeTextFileSync(`${UNITS}/${name}.service`, text);
}

/** Waits until this many instances have begun, and returns their processes. */
async function processesOf(instances: number): Promise<number[]> {
  await shell(`until [ "$(wc -l </run/pids)" = ${instances} ]; do sleep 0.02; done`);
  return Deno.readTextFileSync("/run/pids").trim().split(/\s/).map(Number);
}

/** The scripts run in the directory of the units, and start the given number of instances. */
const CHANGES: Readonly<Record<string, readonly [string, number?]>> = {
  "deleted": ["rm web.service"],
  "deleted and reloaded": [`rm web.service; ${RELOAD}`],
  "masked": ["systemctl mask --no-reload web"],
  "masked and reloaded": ["systemctl mask web"],
  "renamed": [`mv web.service new.service; ${RELOAD}`],
  "renamed with an alias": [`mv web.service new.service; ln -s new.service web.service; ${RELOAD}`],
  "replaced": ["cp other.service web.service"],
  "moved to another slice": [`echo Slice=new.slice >>web.service; ${RELOAD}`],
  "replaced by a oneshot unit": [
    `printf '[Service]\\nType=oneshot\\nExecStart=/bin/true\\n' >web.service; ${RELOAD}`,
  ],
  "replaced by an alias of a running unit": [
    `systemctl start other; ln -sf other.service web.service; ${RELOAD}`,
    1,
  ],
  "left by its part": [`rm part.service; ${RELOAD}`],
};
const ALIAS_CHANGES: typeof CHANGES = {
  "an alias that is deleted": [`rm alias.service; ${RELOAD}`],
  "an alias of another unit": [`ln -sf other.service alias.service; ${RELOAD}`],
  "an alias of another running unit": [
    `ln -sf other.service alias.service; ${RELOAD}; systemctl start other`,
    1,
  ],
};

/** How a unit is stopped after the change. The last two ways are those of the next agent process. */
const WAYS = ["stop", "forced stop", "adoption", "sweep"] as const;

async function stopAfter(name: string, changes: typeof CHANGES) {
  for (const [title, [script, more = 0]] of Object.entries(changes)) {
    for (const way of WAYS) {
      await shell(`rm -f ${UNITS}/alias.service ${UNITS}/new.service ${UNITS}/web.service
        rm -f /etc/systemd/system/web.service; : >/run/pids`);
      service("web", "[Unit]", "Wants=part.service");
      service("part", "[Unit]", "PartOf=web.service");
      service("other");
      await shell(`ln -s web.service ${UNITS}/alias.service; ${RELOAD}`);
      const given = config(name, { stopTimeout: 10_000, monitorTimeout: 10_000 });
      let kind = new SystemdKind(given, testContext());
      await kind.start(never());
      await shell(`cd ${UNITS}; ${script}`);
      const pids = await processesOf(2 + more);
      if (way === "sweep" || way === "adoption") kind = new SystemdKind(given, testContext());
      if (way === "adoption" && (await kind.monitor(never())).state === "running") {
        await kind.start(never());
      }
      if (way !== "sweep") await kind.stop(never(), way === "forced stop");
      else assert.deepEqual((await stopStrays([{ config: given, kind }], "")).failed, []);
      assert.deepEqual(pids.filter(lives), [], `${title}, ${way}`);
      assert.equal(await shell("ls /run/systemd/system"), "", `${title}, ${way}`);
    }
  }
}

const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  async "every kind of stop ends the processes of a unit whose files have changed"() {
    await stopAfter("web.service", CHANGES);
    await stopAfter("alias.service", ALIAS_CHANGES);
  },

  async "a stop ends the unit of an init script that is deleted or replaced"() {
    const script = "/etc/init.d/web";
    const given = {
      kind: "lsb",
      id: "lsb:web",
      ...TIMES,
      monitorInterval: 60_000,
      script,
    } as const;
    const ignoresUnit = `printf '#!/bin/sh\\n[ $1 != status ] || exit 3\\n' >${script}`;
    const changes = [`rm ${script}`, `rm ${script} ${UNITS}/web.service; ${RELOAD}`, ignoresUnit];
    for (const [index, change] of changes.entries()) {
      service("web");
      await shell(`mkdir -p /etc/init.d; printf '#!/bin/sh\\nexec systemctl $1 web\\n' >${script}
        chmod +x ${script}; : >/run/pids; ${RELOAD}`);
      const kind = new LsbKind(given, testContext());
      await kind.start(never());
      const pids = await processesOf(1);
      await shell(change);
      const stop = kind.stop(never(), index > 0);
      await (change === ignoresUnit ? stop : assert.rejects(stop, /no such program/));
      assert.deepEqual(pids.filter(lives), [], change);
    }
  },

  async "a mount unit has stopped only when its device is no longer mounted"() {
    // The kernel detaches this loop device when its last user has gone.
    await shell(
      `mknod /dev/loop-control c 10 237; truncate -s 8M /run/image; mkfs.ext4 -q /run/image
      for n in $(seq 0 255); do mknod /dev/loop$n b 7 $n; done; mkdir /run/data /run/moved
      mount -o loop /run/image /run/data; findmnt -no SOURCE /run/data >/run/device`,
    );
    const device = Deno.readTextFileSync("/run/device").trim();
    using _keepsDevice = await Deno.open(device);
    await shell("umount /run/data");
    const [given, context] = [config("run-data.mount"), testContext({ requiresFence: () => true })];
    const start = async () => {
      const text = "[Unit]\nDefaultDependencies=no\n[Mount]\nWhat=/run/disk\nWhere=/run/data\n";
      Deno.writeTextFileSync(`${UNITS}/${given.unit}`, text);
      await shell(`ln -sfn ${device} /run/disk; ${RELOAD}`);
      await new SystemdKind(given, context).start(never());
      return new SystemdKind(given, context);
    };
    for (
      const change of [
        "rm /run/disk",
        `ln -sfn /dev/null /run/disk; rm ${UNITS}/${given.unit}; ${RELOAD}`,
        "mount --bind /run/data /run/moved",
        "mount --bind /run/data /run/moved; umount /run/data",
      ]
    ) {
      const kind = await start();
      await shell(change);
      assert.equal((await kind.leftover(never())).state, "running", change);
      await kind.stop(never(), false);
      await shell(`! findmnt --source ${device}`);
    }
    const kind = await start();
    const file = await Deno.create("/run/data/file");
    await shell("umount --lazy /run/data");
    const limit = abortAfter(1_500);
    await assert.rejects(kind.stop(limit.signal, true), /is still in use/);
    limit.clear();
    file.close();
    await kind.stop(never(), true);

    // A bind mount does not own the device.
    const text = "[Mount]\nWhat=/run/data\nWhere=/run/moved\nOptions=bind\n";
    Deno.writeTextFileSync(`${UNITS}/run-moved.mount`, text);
    const bound = new SystemdKind(config("run-moved.mount"), context);
    await start();
    await bound.start(never());
    await bound.stop(never(), false);
    assert.equal(await activeState(given.unit), "active");
  },
};

await scenarios[Deno.args[0] ?? ""]!();
