/** The cluster on which the procedures are followed, and what its administrator does by hand. */
import assert from "node:assert/strict";
import { sleep } from "../../../src/os/process/timers.ts";
import type { StatusDocument } from "../../../src/status/types.ts";
import { GROUP, type Machines, type Name, SIZE_MIB } from "../machines.ts";
import { append, VIRTUAL } from "../service.ts";
import { FILE, INIT, USE_STAND_IN } from "../trial.ts";
import { Client } from "./client.ts";

export const DATA_NODES = ["node1", "node2"] as const;
export const NODES = [...DATA_NODES, "witness"] as const;
/** The directory that `add` moves to the volume. */
export const DATA = "/var/lib/redis";
/** A file of the service that never changes. */
export const REPORT = `${DATA}/reports/june.ods`;
/** No step needs a drill, except one that runs it explicitly. */
export const APPLY = "bascule apply --yes --no-drill";
/** Redis acknowledges a write only after it has flushed it. */
export const INSTALL_SERVICE = "apt-get install redis-server\n" +
  append(
    "/etc/redis/redis.conf",
    ...["bind *", "protected-mode no", "appendonly yes", "appendfsync always"],
  ) + "systemctl restart redis-server";

const PATIENCE_MS = 240_000;

/** A condition on the status that one node reports. */
export type Condition = (status: StatusDocument) => boolean;

/** Both disks are `UpToDate`. */
export const isInSync: Condition = ({ volumes }) =>
  volumes.every(({ disk, connection, upToDate }) =>
    disk === "UpToDate" && connection === "Connected" && upToDate.length === 2
  );

/** The group is running on this node. */
export const runsOn = (node: string): Condition => ({ groups }) =>
  groups.every(({ state, owner }) => state === "running" && owner === node);

/** The status lists a problem with this code. */
export const reports = (code: string): Condition => ({ health }) =>
  health?.problems.some((each) => each.code === code) ?? false;

/** Three nodes, and the machine vault, which has the client and the copies of the volume. */
export class Cluster {
  readonly client: Client;
  /** The newest backup contains all writes from before this time. */
  backedUp = 0;

  constructor(readonly machines: Machines, readonly executable: string) {
    this.client = new Client(machines);
  }

  /** Makes a running Redis highly available with `add` and `apply`, and starts the client. */
  async create(): Promise<void> {
    const disks = DATA_NODES.map((node) => `--disk ${this.machines.disk(node)}`).join(" ");
    await this.machines.install("vault");
    await this.on(
      "node1",
      `${INSTALL_SERVICE}; ${this.installProgram}; ${INIT}
      echo figures | install -D -o redis /dev/stdin ${REPORT}
      bascule add redis-server --name ${GROUP} --address ${VIRTUAL}/24 --size ${SIZE_MIB}MiB ${disks}
      ${USE_STAND_IN}; ${APPLY}`,
    );
    await this.client.start();
  }

  get installProgram(): string {
    return `install ${this.executable} /usr/local/bin`;
  }

  /** Runs a script that must succeed on one machine after the other, and returns the last output. */
  async on(hosts: Name | readonly Name[], script: string): Promise<string> {
    let output = "";
    for (const host of [hosts].flat()) output = await this.machines.must(host, script);
    return output;
  }

  /** Edits the configuration file. */
  async configure(edit: (text: string) => string, host: Name = "node1"): Promise<void> {
    const before = await this.on(host, `cat ${FILE}`);
    assert.notEqual(edit(before), before, "the edit changes nothing");
    await this.on(host, `: >${FILE}; ${append(FILE, edit(before).trimEnd())}`);
  }

  /** Repeats a command until it succeeds. */
  async eventually(host: Name, script: string, accepts = (_output: string) => true): Promise<void> {
    for (const end = Date.now() + PATIENCE_MS;; await sleep(1000)) {
      const { code, stdout, stderr } = await this.machines.run(host, script);
      if (code === 0 && accepts(stdout)) return;
      if (Date.now() < end) continue;
      const status = await this.machines.run(host, "bascule status");
      const output = (stdout + stderr).slice(0, 500);
      assert.fail(`the wait has not ended: ${host}$ ${script}\n${output}\n${status.stdout}`);
    }
  }

  /** Waits until the status on a node satisfies all conditions. */
  until(host: Name, ...conditions: Condition[]): Promise<void> {
    const holds = (output: string) => conditions.every((each) => each(JSON.parse(output)));
    return this.eventually(host, "bascule status --json", holds);
  }

  /** Moves the group, and leaves no constraint. */
  async moveTo(node: Name): Promise<void> {
    await this.on(node, `bascule move ${GROUP} $(hostname); bascule unmove ${GROUP}`);
  }

  /** Waits for a healthy cluster, and moves the group to node1, where every procedure expects it. */
  async settle(): Promise<void> {
    const isHealthy: Condition = ({ health }) => health?.verdict === "OK";
    await this.until("node1", isInSync, isHealthy);
    const status = JSON.parse(await this.on("node1", "bascule status --json"));
    if (runsOn("node1")(status)) return;
    await this.moveTo("node1");
    await this.until("node1", isInSync, isHealthy, runsOn("node1"));
  }

  /** Follows the remedy for `snapshot-lost`. The new snapshot would only fill the store. */
  async clearLostSnapshots(): Promise<void> {
    await this.until("node1", isInSync);
    await this.client.writes();
    await this.on(
      "node1",
      `for verb in create delete; do bascule snapshot $verb ${GROUP} new; done`,
    );
  }

  /** Replaces a node's backing disk with a blank one. */
  async replaceDisk(node: Name): Promise<void> {
    const disk = this.machines.disk(node);
    await this.on(node, `rm -f ${disk}; truncate -s ${SIZE_MIB + 8}M ${disk}`);
  }

  async backUp(): Promise<void> {
    this.backedUp = await this.afterPendingWrite();
    await this.eventually("node1", `bascule backup run ${GROUP}`);
    await this.client.writes();
  }

  /** Returns a time such that the client has received the answers to all earlier writes. */
  async afterPendingWrite(): Promise<number> {
    const time = Date.now();
    await this.client.writes();
    return time;
  }
}
