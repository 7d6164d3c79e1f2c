/** The checkers of the routine mode. */
import { VIRTUAL_ADDRESS } from "../../e2e/cluster.ts";
import { must } from "../../e2e/network.ts";
import { crashes, stackTraces } from "../checkers/agents.ts";
import { follower } from "../files.ts";
import type { CheckerFactory } from "../types.ts";
import { type Incident, judge, SERVICES, type Subject } from "./announcements.ts";
import { psql } from "./chores.ts";
import { REQUEST_TIMEOUT } from "./installation.ts";
import type { Routine } from "./routine.ts";
import { BYSTANDERS } from "./services.ts";

type RoutineChecker = (routine: Routine) => CheckerFactory;

/** The events that show a degraded volume, and the announcements that excuse them. */
const VOLUME_EVENTS: Readonly<Record<string, readonly Subject[]>> = {
  "session-lost": ["replication"],
  "link-lost": ["replication"],
  "shrink": ["redundancy"],
  // A node that takes the group can remove a replica from the in-sync set without a `shrink`.
  "grow": ["redundancy"],
  "resync-stalled": [],
  "disk-silent": [],
  "disk-failed": [],
  "verify-differs": [],
};

function now(text: string, excuses: readonly Subject[]): Incident {
  return { text, excuses, from: Date.now(), until: Date.now() };
}

/** Returns a `watch` that reports each collected incident that no announcement excuses. */
function unannounced(routine: Routine, find: (text: string) => void, collect: () => Incident[]) {
  let pending: Incident[] = [];
  const loggedAt = new Map<string, number>();
  return () => {
    const incidents = [...pending, ...collect()].filter(({ from }) => from >= routine.beganAt);
    pending = [];
    for (const incident of incidents) {
      const verdict = judge(incident, routine.announcements);
      if (verdict === "pending") pending.push(incident);
      if (verdict !== "unannounced") continue;
      const text = `at ${new Date(incident.from).toISOString()}, ${incident.text}`;
      find(text);
      // Only the first incident of a round is a finding, so the log lists the others.
      if (incident.from - (loggedAt.get(incident.text) ?? 0) < 30_000) continue;
      loggedAt.set(incident.text, incident.from);
      routine.site.report.log(`unannounced: ${text}`);
    }
  };
}

/** Every routine command succeeds, and has its effect. `Routine` reports the violations. */
const commands: RoutineChecker = (routine) => () => ({
  sabotage: async () => void await routine.run(routine.active, "systemctl reload absent"),
});

/** No program outside the cluster is signalled, or gets an I/O error. */
const bystanders: RoutineChecker = (routine) => (site, find) => {
  const newLines = follower();
  const collect = () =>
    site.servers.flatMap(({ name: node, directory }) =>
      Object.entries(BYSTANDERS).flatMap(([name, { usesMount }]) =>
        newLines(`${directory}/harm/${name}`)
          .map((line) => now(`${name} on ${node}: ${line}`, usesMount ? ["mount"] : []))
      )
    );
  return {
    watch: unannounced(routine, find, collect),
    async sabotage() {
      await routine.run(routine.active, "kill -9 $(pgrep -nf '^php-fpm: pool')");
    },
  };
};

/** No request fails or hangs outside an announced interruption of its service. */
const requests: RoutineChecker = (routine) => (site, find) => ({
  watch: unannounced(routine, find, () => routine.failures.splice(0)),
  inspect() {
    for (const { name, servedAt } of site.clients) {
      if (Date.now() - servedAt > REQUEST_TIMEOUT) find(`the client "${name}" is no longer served`);
    }
  },
  async sabotage() {
    const rule = `deny proto tcp from any port 700:724 to ${VIRTUAL_ADDRESS}`;
    await routine.run(routine.active, `ufw insert 1 ${rule}`);
    return () => routine.run(routine.active, `ufw delete ${rule}`);
  },
});

/** No acknowledged row of the database is lost, whatever has been announced. */
const writes: RoutineChecker = (routine) => (_site, find) => ({
  watch: () => routine.losses.splice(0).forEach(find),
  async sabotage() {
    await routine.run(routine.active, psql("DELETE FROM ledger WHERE number % 10 = 0"));
  },
});

/** The volume stays replicated. The event log shows what is too short to appear in a status. */
const volumes: RoutineChecker = (routine) => (site, find) => {
  const newLines = follower();
  const collect = () =>
    site.servers.flatMap(({ name, node, status }) => {
      const events = newLines(node.logFiles[1]!).flatMap((line): Incident[] => {
        const { rule, text, time } = JSON.parse(line);
        const [excuses, at] = [VOLUME_EVENTS[rule], Date.parse(time)];
        return excuses
          ? [{ text: `${name} logged ${rule}: ${text}`, excuses, from: at, until: at }]
          : [];
      });
      const { role, upToDate } = status?.volumes[0] ?? {};
      if (role !== "Primary" || upToDate?.length === 2) return events;
      return [...events, now(`${name} reports that only ${upToDate} is in sync`, ["redundancy"])];
    });
  return {
    watch: unannounced(routine, find, collect),
    async sabotage() {
      const { passive } = routine;
      await passive.plug(1, false);
      return () => passive.plug(1, true);
    },
  };
};

/** No node reports DOWN while no service is interrupted. */
const verdicts: RoutineChecker = (routine) => (site, find) => {
  const collect = () =>
    site.machines.filter(({ status }) => status?.health?.verdict === "DOWN").map((machine) => {
      const { problems } = machine.status!.health!;
      const isRestart = problems.every(({ stops, planned, code }) =>
        stops === undefined || planned && code === "group-in-transition"
      );
      const text = `${machine.name} reports DOWN: ${problems.map(({ id }) => id).join(" ")}`;
      return now(text, isRestart ? [...SERVICES, "adoption"] : SERVICES);
    });
  return {
    watch: unannounced(routine, find, collect),
    async sabotage() {
      const { enter } = routine.active.host;
      const rule = ["INPUT", "-p", "tcp", "--dport", "5432", "--syn", "-j", "DROP"];
      await must([...enter, "iptables", "-I", ...rule]);
      return () => must([...enter, "iptables", "-D", ...rule]);
    },
  };
};

/** No alert is sent, whatever has been announced. */
const alerts: RoutineChecker = (routine) => (_site, find) => ({
  watch: () => routine.alerts.splice(0).forEach(find),
  sabotage: async () => void await routine.run(routine.active, "bascule notify test"),
});

/** The checkers by name. They are sabotaged in this order, so the most destructive ones are last. */
export const ROUTINE_CHECKERS: Readonly<Record<string, RoutineChecker>> = {
  "stack-traces": () => stackTraces,
  commands,
  alerts,
  writes,
  requests,
  bystanders,
  verdicts,
  volumes,
  crashes: () => crashes,
};
