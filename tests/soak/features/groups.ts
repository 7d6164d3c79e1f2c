/** Groups with their services and constraints, the faults of services, and commands for groups. */
import assert from "node:assert/strict";
import { pidsBelow } from "../../../src/os/process/cgroup.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { shellLine } from "../../../src/base/quote.ts";
import { VIRTUAL_ADDRESS } from "../../e2e/cluster.ts";
import { must } from "../../e2e/network.ts";
import { flag, textOf } from "../files.ts";
import { signal } from "../machine.ts";
import { OBSERVER } from "../site.ts";
import type { Action, Feature, Turn } from "../types.ts";
import * as toml from "./toml.ts";

/** The name of the trace of a copy that an administrator has started on a passive node. */
const MANUAL = "manual";

function signalService({ site, group }: Turn, name: Deno.Signal): void {
  const pid = Number(textOf(`${site.directory}/traces/${group}`).slice(-20).split(" ").at(-1));
  const isOurs = site.servers.some(({ cgroup }) => pidsBelow(cgroup).includes(pid));
  if (isOurs && textOf(`/proc/${pid}/cmdline`).includes("service.py")) signal(pid, name);
}

/** Returns an action that runs one command, and later a second one that takes it back. */
export function reversible(choose: (turn: Turn) => [string, string], onServer = false): Action {
  return {
    needsRemedy: true,
    async begin(turn) {
      const [[first, second], on] = [choose(turn), onServer ? turn.server : turn.machine];
      await turn.bascule(first, on);
      return () => turn.bascule(second, on);
    },
  };
}

/** A group with a volume, an address and a process, and everything that concerns any group. */
export const groups: Feature = {
  configure: (site) =>
    `${toml.visitedGroup(site, "web", VIRTUAL_ADDRESS, 8001)}
    endpoint = "http://${VIRTUAL_ADDRESS}:8001/"
    resources = ["volume:data", "ip:${VIRTUAL_ADDRESS}/24",
      ${toml.processResource(site, "web", 8001)}]`,
  actions: {
    "service-crash": { begin: (turn) => signalService(turn, "SIGKILL") },
    "service-hang": { begin: (turn) => signalService(turn, "SIGUSR1") },
    "service-broken": {
      unforeseeable: true,
      holds: ({ server, group }) => [`${group} on ${server.name}`],
      begin: ({ server, group }) => flag(`${server.directory}/broken-${group}`),
    },
    "manual-copy": {
      needsRemedy: true,
      holds: () => ["manual copy"],
      async begin({ site, random }) {
        const { group, port } = random.pick(site.visitors);
        const server = site.passive(group);
        const [program, ...args] = toml.serviceCommand(site, port);
        const daemon = "start-stop-daemon --pidfile /run/manual.pid";
        await site.run(
          server,
          `BASCULE_NODE=${server.name} BASCULE_GROUP=${MANUAL} ${daemon} --start --background ` +
            `--make-pidfile --startas ${program} -- ${shellLine(...args)}`,
        );
        return () => site.run(server, `${daemon} --stop --remove-pidfile`);
      },
    },
    "move": reversible(({ group }) => [`move ${group}`, `unmove ${group}`]),
    "stop": reversible(({ group }) => [`stop ${group}`, `start ${group}`]),
    "standby": reversible((
      { server: { name }, random },
    ) => [`standby ${name}${random.pick(["", " --force"])}`, `unstandby ${name}`]),
    "maintenance": reversible(() => ["maintenance on", "maintenance off"]),
    "drill": { begin: ({ bascule, group }) => bascule(`drill --yes ${group}`) },
    "cleanup": { begin: ({ bascule, group }) => bascule(`cleanup ${group}`) },
    "restart": {
      begin: ({ bascule, group, site }) => bascule(`restart ${group}`, site.active(group)),
    },
    "push": {
      holds: ({ machine }) => [toml.editorOn(machine)],
      begin({ bascule, group, site }) {
        toml.increase(site, toml.revisionKey(group), 1);
        return bascule("config push");
      },
    },
  },
  async verify(site) {
    const traced = () => textOf(`${site.directory}/traces/${MANUAL}`).length;
    const before = traced();
    await sleep(500);
    assert.equal(traced(), before, "a manually started copy of a service is still running");
    for (const { group, answer } of site.visitors) {
      const expected = `${site.active(group).name} ${
        toml.numberAfter(site, toml.revisionKey(group))
      }`;
      assert.equal(answer, expected, `${group} answers "${answer}" instead of "${expected}"`);
    }
  },
};

/** A group that follows `web`. It has a daemon, a virtual MAC address and a route. */
export const colocation: Feature = {
  configure(site) {
    const pid = `${site.directory}/$BASCULE_NODE/run/app.pid`;
    const runs = `grep -aqs ${site.directory}.8002 /proc/$(cat ${pid})/cmdline`;
    const commands = Object.entries({
      start: `setsid ${shellLine(...toml.serviceCommand(site, 8002))} & echo $! >${pid}; ` +
        `until (${toml.healthCommand(8002)}); do kill -0 $! || exit 1; sleep 0.2; done 2>&-`,
      stop: `if ${runs}; then kill $(cat ${pid}); fi; while ${runs}; do sleep 0.1; done`,
      status: `${runs} || exit 3; ${toml.healthCommand(8002)}`,
    }).map(([key, script]) => `${key} = ${JSON.stringify(["/bin/bash", "-c", script])}`);
    return `${toml.visitedGroup(site, "app", "10.88.0.11", 8002)}
      together_with = ["web"]
      after = ["web"]
      endpoint = "tcp://10.88.0.11:8002"
      resources = [{ kind = "ip", address = "10.88.0.11/24", mac = "02:00:00:88:00:11" },
        { kind = "route", destination = "203.0.113.0/24", gateway = "${OBSERVER}" },
        { kind = "command", ${toml.serviceKeys(site, "app")}, ${commands} }]`;
  },
  async verify(site) {
    assert.ok(site.active("app") === site.active("web"), "app and web run on different nodes");
    for (const { name } of site.servers) {
      const routes = await must(site.cluster.network.on(name, ["ip", "route"]));
      const isActive = site.active("app").name === name;
      assert.equal(routes.includes("203.0.113.0"), isActive, `${name} has the routes ${routes}`);
    }
  },
};

/** A group that prefers the second server, fails back, and has a check but no endpoint. */
export const placement: Feature = {
  configure: (site) =>
    `[checks.ready]
    ${
      site.servers.map(({ name, directory }) =>
        `command.${name} = ["/bin/test", "!", "-e", "${directory}/broken-check"]`
      ).join("\n")
    }
    ${toml.visitedGroup(site, "job", "10.88.0.12", 8003)}
    prefer = ["beta"]
    failback = "now"
    checks = ["ready"]
    resources = ["volume:queue", "ip:10.88.0.12/24", ${toml.processResource(site, "job", 8003)}]`,
  actions: {
    "check-failure": {
      holds: ({ server }) => [`check on ${server.name}`],
      begin: ({ server }) => flag(`${server.directory}/broken-check`),
    },
  },
};
