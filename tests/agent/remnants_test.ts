/** An agent stops and reports the services that its configuration no longer has. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { Groups } from "../../src/agent/groups/groups.ts";
import type { CommandResource, Config } from "../../src/config/types.ts";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import { configOf, edited } from "../config/sample.ts";
import { eventually, TIMES } from "../resource/fixtures.ts";

const RECORD = { version: 1, epoch: 1, owner: null, volumes: {} };
const unused = () => assert.fail("the group has no volume");

/** Node a. A service runs while a file has its name, and cannot stop while `stuck` exists. */
class Host implements AsyncDisposable {
  readonly dir = Deno.makeTempDirSync();
  groups!: Groups;
  events: ClusterEvent[] = [];

  config(services: readonly string[], candidates = ["a", "b"]): Config {
    const [base, { dir }] = [configOf(edited()), this];
    const resources = services.map((name): CommandResource => ({
      kind: "command",
      id: `command:${name}`,
      ...TIMES,
      start: ["/bin/sh", "-c", `: >${dir}/${name}`],
      stop: ["/bin/sh", "-c", `test ! -e ${dir}/stuck && rm -f ${dir}/${name}`],
      status: ["/bin/sh", "-c", `test -e ${dir}/${name} || exit 3`],
    }));
    const groups = base.groups.map((group) => ({ ...group, resources, candidates }));
    return { ...base, paths: { state: dir, runtime: dir }, groups };
  }

  /** Replaces the agent process without stopping anything. */
  async boot(config: Config, maintenance = false): Promise<void> {
    await this.groups?.close();
    const events: ClusterEvent[] = this.events = [];
    this.groups = new Groups(config, "a", {
      ...{ promote: unused, demote: unused, health: unused, selfFence: unused, vacate: unused },
      sweepDevices: () => Promise.resolve(),
      note() {},
      event: (event) => events.push(event),
    });
    if (maintenance) this.groups.setMaintenance(true);
    await this.groups.sweep();
  }

  async start(): Promise<void> {
    this.groups.start("web", RECORD);
    await eventually("web has started", () => this.events.some(({ type }) => type === "started"));
  }

  get remnants(): string {
    const report = this.events.findLast((event) => event.type === "remnants");
    return report?.groups.map(({ remnant }) => remnant).join() ?? "";
  }

  create(name: string): void {
    Deno.writeTextFileSync(`${this.dir}/${name}`, "");
  }

  runs(name: string): boolean {
    return existsSync(`${this.dir}/${name}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.groups.close();
    Deno.removeSync(this.dir, { recursive: true });
  }
}

Deno.test("a removed service that cannot stop stays reserved through a restart of the agent", async () => {
  await using host = new Host();
  await host.boot(host.config(["job"]));
  await host.start();
  host.create("stuck");
  host.groups.follow(host.config(["other"]));
  assert.equal(host.remnants, "stopping");
  await eventually("the stop has failed", () => host.remnants === "stuck");
  await host.boot(host.config(["other"]));
  assert.equal(host.remnants, "stuck");
  await host.start();
  Deno.removeSync(`${host.dir}/stuck`);
  host.groups.record("unrelated", { ...RECORD, cleanups: 1 });
  await eventually("the reservation has ended", () => host.remnants === "");
  assert.deepEqual([host.runs("job"), host.runs("other")], [false, true]);

  // Breaks when the cluster stops a service that an administrator has taken over.
  host.create("job");
  await host.boot(host.config(["other"]));
  assert.ok(host.runs("job"));
});

Deno.test("a node that loses a group in maintenance mode still stops its stray copy", async () => {
  for (const restarts of [false, true]) {
    await using host = new Host();
    await host.boot(host.config(["job"]));
    host.groups.setMaintenance(true);
    host.create("job");
    host.groups.follow(host.config(["job"], ["b"]));
    if (restarts) await host.boot(host.config(["job"], ["b"]), true);
    assert.deepEqual([host.remnants, host.runs("job")], ["stopping", true]);
    host.groups.setMaintenance(false);
    await eventually("the reservation has ended", () => host.remnants === "");
    assert.deepEqual([host.runs("job"), host.groups.resources("web")], [false, null]);
  }
});

Deno.test("an agent that exits in maintenance mode stops a stray copy, or reports it", async () => {
  for (const hasStrays of [false, true]) {
    await using host = new Host();
    await host.boot(host.config(["job"]));
    host.groups.setMaintenance(true);
    host.create("job");
    if (hasStrays) host.create("stuck");
    await host.groups.enforceLeases(true, true);
    assert.equal(host.runs("job"), hasStrays);
    assert.deepEqual(host.events.at(-1), { type: "leasesEnforced", hasStrays });
  }
});
