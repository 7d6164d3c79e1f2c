/** The parts of the `compose` resource that need no engine. */
import assert from "node:assert/strict";
import { providesEngine } from "../../../src/resource/kinds/container_engine.ts";
import { passesOnVolumes } from "../../../src/resource/compose/create.ts";
import { anonymousAt } from "../../../src/resource/compose/mounts.ts";
import { type Member, nextStep, stopOrder } from "../../../src/resource/compose/order.ts";
import { projectOf } from "../../../src/resource/compose/project.ts";
import { Cell } from "../../../src/resource/guard/cell.ts";
import { referencedFiles } from "../../../src/resource/host/named_files.ts";
import { runCommand } from "../../../src/resource/process/child.ts";
import { configOf, edited, problemsOf } from "../../config/sample.ts";
import { never, withDirectory } from "../fixtures.ts";

const MODEL = {
  services: {
    db: { image: "db:1", restart: "always", stop_grace_period: "1m30s" },
    job: { build: ".", depends_on: { db: { condition: "service_healthy" } } },
    web: {
      image: "web:1",
      pull_policy: "always",
      deploy: { restart_policy: { max_attempts: 3 } },
      depends_on: { job: { condition: "service_completed_successfully" } },
    },
    side: { image: "side:1", restart: false, network_mode: "service:web" },
    unused: { image: "unused:1", deploy: { replicas: 0 } },
  },
  volumes: { data: null, cache: { labels: ["bascule.local=true"] }, old: { external: true } },
};
const PROJECT = projectOf("shop", MODEL, "docker");
const withResources = (written: string) => edited(['"ip:192.0.2.3/24"', written]);

function member(name: string, state: Partial<Member> = {}): Member {
  return { id: name, name, service: name, status: "down", exitCode: 0, health: "", ...state };
}

/** The next step after these containers were started `count` times, most recently at time 0. */
function step(started: Record<string, Partial<Member>>, now = 5_000, count = 1): string {
  const all = PROJECT.services.map(({ name }) => member(name, started[name]));
  const attempts = new Map(Object.keys(started).map((id) => [id, { count, at: 0 }]));
  const { start, pending, failed } = nextStep(PROJECT.services, all, attempts, now);
  if (failed) return `${failed.name} failed`;
  return pending.length === 0 ? "done" : start.map(({ name }) => name).join() || "wait";
}

Deno.test("the override file disables restart policies and image pulls", () => {
  // Breaks when an engine could start a container after the guard has killed it.
  const { db, web, side } = JSON.parse(PROJECT.override).services;
  assert.deepEqual([db, side], [{ restart: "no" }, {}]);
  assert.deepEqual([web.deploy.restart_policy.condition, web.pull_policy], ["none", "never"]);
  const old = JSON.parse(projectOf("shop", MODEL, "docker-1").override).services;
  assert.equal(old.web.depends_on.job.condition, "service_started");
});

Deno.test("a project lists its images, grace periods and volumes", () => {
  const services = PROJECT.services.map(({ image, grace }) => `${image} ${grace}`);
  assert.deepEqual(services, ["db:1 90", "shop-job 10", "web:1 10", "side:1 10"]);
  assert.deepEqual(PROJECT.external, [{ type: "volume", name: "old" }]);
});

Deno.test("a project that cannot be guarded or monitored is refused", () => {
  const read = (a: object) => () => projectOf("shop", { services: { a } }, "docker-1");
  assert.throws(read({ provider: {} }), /uses "provider"/);
  assert.throws(read({ profiles: ["x"] }), /has profiles/);
  assert.throws(read({ labels: { "bascule.oneshot": "true" } }), /no service that keeps running/);
  assert.throws(() => projectOf("shop", null, "podman"), /no service/);
});

Deno.test("containers start when the conditions of their dependencies are met", () => {
  const up = { status: "running" };
  const db = { ...up, health: "healthy" };
  assert.equal(step({}), "db");
  assert.equal(step({ db: { ...up, health: "starting" } }), "wait");
  assert.equal(step({ db: { ...up, health: "unhealthy" } }), "db failed");
  assert.equal(step({ db }), "job");
  assert.equal(step({ db, job: up }), "wait");
  assert.equal(step({ db, job: { exitCode: 1 } }), "job failed");
  assert.equal(step({ db, job: {} }), "web");
  assert.equal(step({ db, job: {}, web: up }, 0), "side");
  assert.equal(step({ db, job: {}, web: up, side: {} }), "side failed");
  assert.equal(step({ db, job: {}, web: up, side: { status: "lost" } }), "wait");
  assert.equal(step({ db, job: {}, web: up, side: up }, 0), "wait");
  assert.equal(step({ db, job: {}, web: up, side: up }), "done");
});

Deno.test("a start retries a container with a restart policy a limited number of times", () => {
  const steps = [step({ db: {} }, 0), step({ db: {} }), step({ db: {} }, 5_000, 30)];
  assert.deepEqual(steps, ["wait", "db", "db failed"]);
});

Deno.test("an unhealthy container may recover within the time that its start has earned", () => {
  const { services } = projectOf("shop", { services: { db: {} } }, "docker");
  const all = [member("db", { status: "running", health: "unhealthy" })];
  const at = (now: number) =>
    nextStep(services, all, new Map([["db", { count: 1, at: 0 }]]), now, 60_000);
  assert.deepEqual([at(59_000).failed, at(59_000).pending], [undefined, all]);
  assert.equal(at(60_000).failed, all[0]);
});

Deno.test("a start continues without a failed service that no other one requires", () => {
  const needing = (required: boolean, condition = "service_completed_successfully") => ({
    depends_on: { warm: { condition, required } },
  });
  const after = (state: Partial<Member>, others: object) => {
    const { services } = projectOf("shop", { services: { warm: {}, ...others } }, "docker");
    const all = services.map(({ name }) => member(name, name === "warm" ? state : {}));
    const next = nextStep(services, all, new Map([["warm", { count: 1, at: 0 }]]), 5_000);
    return next.failed ? "failed" : `${next.start[0]?.id} without ${next.skipped[0]?.id}`;
  };
  const [web, exited] = [needing(false), { exitCode: 1 }];
  const sick = { status: "running", health: "unhealthy" };
  assert.equal(after(exited, { web }), "web without warm");
  assert.equal(after(sick, { web: needing(false, "service_healthy") }), "web without warm");
  assert.equal(after({ status: "running" }, { web }), "undefined without undefined");
  assert.equal(after(exited, { web, api: needing(true) }), "failed");
  assert.equal(after(exited, { web: { ...web, network_mode: "service:warm" } }), "failed");
});

Deno.test("only a container whose anonymous volumes are still used is left to Compose", () => {
  const isLeft = (services: object, dialect: "docker" | "docker-1" = "docker") =>
    passesOnVolumes(
      { service: "db", mounts: ["/a", "/b"].map(anonymousAt) },
      { ...projectOf("shop", { services }, dialect), dialect },
    );
  const partly = { db: { volumes: ["/srv:/a"] } };
  assert.deepEqual([isLeft({ db: {} }), isLeft({ renamed: {} })], [true, false]);
  assert.deepEqual([isLeft(partly), isLeft(partly, "docker-1")], [true, false]);
});

Deno.test("containers stop before those that they depend on", () => {
  const waves = stopOrder(PROJECT.services, ["db", "web", "side", "x"].map((it) => member(it)));
  assert.deepEqual(waves.map((it) => it.map(({ id }) => id).join()), ["x", "side", "web", "db"]);
});

Deno.test("Compose files are copied to the nodes, and must not be on the group's mount", () => {
  const paths = referencedFiles(configOf(withResources('"compose:shop"'))).map(({ path }) => path);
  assert.ok(paths.includes("/etc/bascule/shop/compose.yaml"));
  const problems = (written: string) => problemsOf(withResources(written)).join();
  const at = (file: string) =>
    problems(`"mount:/srv", { kind = "compose", name = "a", files = ["${file}"] }`);
  assert.match(at("/srv/compose.yaml"), /a passive node cannot check/);
  assert.equal(at("/srv2/compose.yaml"), "");
  assert.match(problems('"compose:/opt/shop"'), /not a valid name for a Compose project/);
});

Deno.test("a group provides the container engine if it starts Docker, but not if it starts another service", () => {
  const provides = (it: string) => providesEngine(configOf(withResources(it)).groups[0]!.resources);
  assert.deepEqual(['"systemd:docker"', '"systemd:nginx"'].map(provides), [true, false]);
});

withDirectory(
  "repeatedly recreating containers leaves no stale entries in the guard's plan",
  (dir) => {
    const cell = Cell.create(`${dir}/cell`, 1_000);
    try {
      cell.claim("compose:other", "unit", "kept");
      for (let turn = 0; turn < 500; turn++) {
        cell.release("compose:shop", "");
        cell.claim("compose:shop", "unit", String(turn).padStart(64, "0"));
      }
      assert.deepEqual(cell.entries("unit"), ["kept", "499".padStart(64, "0")]);
    } finally {
      cell.close();
    }
    return Promise.resolve();
  },
);

Deno.test("runCommand with awaitsOutput collects output that arrives after the command has exited", async () => {
  // Breaks when a busy agent mistakes truncated Compose output for the complete project.
  const lines: string[] = [];
  const command = ["sh", "-c", "(sleep 0.3; echo late) &"];
  const onLine = (line: string) => void lines.push(line);
  await runCommand({ command, environment: {}, awaitsOutput: true, onLine }, never());
  assert.deepEqual(lines, ["late"]);
});
