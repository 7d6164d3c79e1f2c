/** The runner retries a failed group from the failed resource, and judges whether it has recovered. */
import assert from "node:assert/strict";
import type { GroupConfig, ResourceConfig } from "../../src/config/types.ts";
import { holdMount } from "../../src/resource/mount/mount_hold.ts";
import type { GroupContext } from "../../src/resource/runner/group_ports.ts";
import { isCostlyToStart } from "../../src/resource/runner/retries.ts";
import { firstToRetry } from "../../src/resource/runner/retry_scope.ts";
import { Runner } from "../../src/resource/runner/runner.ts";
import type {
  Finished,
  RunnerEvent,
  RunnerResource,
} from "../../src/resource/runner/runner_types.ts";
import { IP, resource, Script, VOLUME } from "./script.ts";

const PROBATION_TIME = 5000;
const RETRY = { type: "retry", after: 2000, probation: PROBATION_TIME } as const;
const WEB = resource("process", "web", { restarts: 0 });
const CHECKED = { restarts: 0, monitorInterval: 1000 };

Deno.test("a retry keeps the earlier resources, and counts as a start only if it lasts", () => {
  const script = new Script(VOLUME, WEB, IP).up();
  assert.match(script.died("web"), /failed/);
  assert.equal(script.event(RETRY), "ip:stop");
  script.ends("ip:stop");
  assert.equal(script.ends("web:stop"), "");
  assert.equal(script.pass(1999), "");
  assert.equal(script.pass(1), "web:start");
  script.ends("web:start");
  assert.equal(script.ends("ip:start"), "");
  assert.equal(script.pass(PROBATION_TIME - 1), "");
  assert.equal(script.pass(1), "started");
});

Deno.test("a failure during the probation ends the retry without a restart in place", () => {
  const script = new Script(resource("process", "web"));
  script.event({ type: "start" });
  script.event({ ...RETRY, after: 0 });
  script.ends("web:start");
  assert.match(script.died("web"), /^startFailed/);
});

Deno.test("an earlier resource is checked between retries, and restarts if it has failed", () => {
  // Breaks when a service is retried for ever because the database before it has died unnoticed.
  const script = new Script(resource("command", "db", CHECKED), WEB).up();
  script.died("web");
  script.event(RETRY);
  script.ends("web:stop");
  assert.equal(script.pass(1000), "db:monitor");
  assert.match(script.ends("db:monitor", "it is stopped"), /^startFailed/);
  assert.equal(script.event(RETRY), "db:stop");
});

Deno.test("a mount that is lost between retries is restarted in place, up to its limit", () => {
  // Breaks when the volume stays unmounted for the length of a ban, or is checked at every retry.
  const mount = resource("mount", "mount", { isStorage: true, isCostly: true, restarts: 1 });
  const script = new Script(mount, WEB).up();
  script.died("web");
  script.event(RETRY);
  script.ends("web:stop");
  assert.equal(script.died("mount"), "mount:stop");
  script.ends("mount:stop");
  assert.equal(script.pass(2000), "mount:start");
  script.ends("mount:start");
  script.ends("web:start", "it is broken");
  script.event(RETRY);
  script.ends("web:stop");
  assert.match(script.died("mount"), /^startFailed/);
});

/** Runs a group in which all operations succeed, except that its checks have the result `check`. */
function drive(resources: RunnerResource[]) {
  const runner = new Runner(resources);
  const reports: { type: string; facts?: { retry?: string | undefined } }[] = [];
  const self = { now: 0, check: (_: number): Finished => ({}), stops: [] as string[], feed, pass };
  function feed(event: RunnerEvent) {
    for (const effect of runner.step(self.now, event)) {
      if (effect.type !== "run") reports.push(effect);
      if (effect.type !== "run") continue;
      if (effect.action === "stop") self.stops.push(resources[effect.resource]!.id);
      const result = effect.action === "monitor" ? self.check(effect.resource) : {};
      feed({ type: "finished", operation: effect.operation, ...result });
    }
  }
  function pass(milliseconds: number) {
    const end = self.now + milliseconds;
    while ((self.now = Math.min(runner.wakeAt(), end)) < end) feed({ type: "tick" });
    return reports.splice(0).filter(({ type }) => type !== "note");
  }
  feed({ type: "start" });
  pass(0);
  return self;
}

Deno.test("after a hang, all services are retried, and the retry lasts until the group answers", () => {
  const mount = resource("mount", "mount", { isStorage: true, isCostly: true });
  const group = drive([
    VOLUME,
    mount,
    resource("process", "php"),
    resource("process", "web", CHECKED),
  ]);
  group.check = () => ({ failure: "no answer", isConfirmed: true, hang: "failover" });
  assert.equal(group.pass(1500)[0]!.facts!.retry, "soon");
  group.check = () => ({ caveat: { transition: "it does not answer yet" } });
  group.feed(RETRY);
  assert.deepEqual([group.pass(30_000), group.stops], [[], ["web", "php"]]);
  group.check = () => ({});
  assert.deepEqual(group.pass(2000), [{ type: "started" }]);
});

Deno.test("a service that hangs again in a retry is still killed if it is idle", () => {
  const runner = new Runner([resource("systemd", "web", { ...CHECKED, stopTimeout: 90_000 })]);
  const perform = (now: number, event: RunnerEvent, result: Finished = {}) => {
    const { operation } = runner.step(now, event).find((it) => it.type === "run")!;
    runner.step(now, { type: "finished", operation, ...result });
  };
  perform(0, { type: "start" });
  perform(1000, { type: "tick" }, { failure: "no answer", isConfirmed: true, hang: "failover" });
  perform(1000, RETRY);
  perform(3000, { type: "tick" });
  perform(8000, { type: "tick" }, { caveat: { transition: "it does not answer yet" } });
  const stop = runner.step(8000, { type: "stop", forced: false }).find((it) => it.type === "run");
  assert.equal(stop?.ifIdle, "forcedStop");
});

Deno.test("a failure states whether a retry is cheap, costly, forbidden or needs a new epoch", () => {
  const [db, guest] = [resource("ocf", "db", CHECKED), resource("vm", "vm", { isCostly: true })];
  const retryOf = (resources: RunnerResource[], result: Finished = {}) => {
    const group = drive(resources);
    group.check = () => ({ failure: "it has failed", ...result });
    return group.pass(1500)[0]!.facts!.retry;
  };
  assert.equal(retryOf([VOLUME, guest, db, IP]), "soon");
  assert.equal(retryOf([VOLUME, db, guest]), "late");
  assert.equal(retryOf([db], { hard: true }), "never");
  assert.equal(retryOf([resource("attachment", "shared", CHECKED)]), "never");
  assert.equal(retryOf([db, VOLUME]), undefined);

  const unreached = new Runner([db, guest]);
  const { operation } = unreached.step(0, { type: "start" }).find((it) => it.type === "run")!;
  const effects = unreached.step(0, { type: "finished", operation, failure: "it is broken" });
  assert.equal(effects.find((it) => "facts" in it)?.facts.retry, "soon");
});

Deno.test("file system checks, calls to a cloud and guests are costly", () => {
  const resources = {
    checked: { kind: "mount", path: "/srv" },
    unchecked: { kind: "mount", path: "/srv", fsck: "never" },
    bind: { kind: "mount", path: "/srv", options: "bind" },
    agent: { kind: "ocf", agent: "Filesystem", parameters: { directory: "/srv" } },
    guest: { kind: "vm" },
    cloud: { kind: "ip", provider: "cloud" },
    address: { kind: "ip" },
    unit: { kind: "systemd", unit: "nginx.service" },
  };
  const costly = Object.entries(resources).filter(([, it]) =>
    isCostlyToStart(it as ResourceConfig)
  );
  assert.deepEqual(costly.map(([name]) => name), ["checked", "agent", "guest", "cloud"]);
});

Deno.test("a retry unmounts a volume for a command, and leaves an instance only its storage", () => {
  const runtimeDir = Deno.makeTempDirSync();
  const resources = [{ kind: "volume" }, { kind: "mount", path: "/srv", volume: "data" }, {
    kind: "route",
  }];
  const first = (name: string) =>
    firstToRetry({ name, resources } as unknown as GroupConfig, { runtimeDir } as GroupContext);
  try {
    assert.deepEqual([first("web"), first("web@a")], [Infinity, 2]);
    const hold = holdMount(runtimeDir, "data")!;
    assert.equal(first("web"), 1);
    hold[Symbol.dispose]();
    assert.equal(first("web"), Infinity);
  } finally {
    Deno.removeSync(runtimeDir, { recursive: true });
  }
});
