/** The warnings about containers that the guard does not reach. */
import assert from "node:assert/strict";
import { cib, imported, ocf, topOf } from "../import/importing.ts";
import { edited, problemsOf } from "./sample.ts";

const isWarned = (resource: string) =>
  /warning: .*outlive the lease/.test(problemsOf(edited(['"ip:192.0.2.3/24"', resource])).join());

Deno.test("every command that starts a container outside the guard gets a warning", () => {
  // Breaks when only "docker run" is recognized.
  const lines = {
    "docker compose up -d": true,
    "docker --context x compose -f a.yml --profile=b up": true,
    "cd /srv && /usr/bin/docker-compose -p shop start": true,
    "podman-compose up": true,
    "docker start -a web": true,
    "podman pod start web": true,
    "podman kube play web.yml": true,
    "docker create --cgroup-parent $BASCULE_CGROUP --name a b; docker start a": false,
    "docker compose exec web start": false,
    "docker compose -f a.yml pull": false,
  };
  for (const [line, expected] of Object.entries(lines)) {
    const resource = `{ kind = "process", name = "p", command = ["sh", "-c", "${line}"] }`;
    assert.equal(isWarned(resource), expected, line);
  }
});

Deno.test("check and import warn of the resource agents for containers", () => {
  for (const agent of ["docker", "podman", "docker-compose"]) {
    assert.ok(isWarned(`"ocf:heartbeat:${agent}"`), agent);
    assert.match(topOf(imported(cib(ocf("shop", agent)))), /groups\.shop.*outlive the lease/);
  }
  assert.ok(!isWarned('"ocf:heartbeat:Dummy"'));
});
