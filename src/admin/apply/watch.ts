/** Waits for the cluster to reach the states that the steps of a plan require. */
import { problemText } from "../../status/health/problem.ts";
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import { meaningOf } from "../../explanations/problem_codes.ts";
import { reportedHealth } from "../../status/health/health.ts";
import { isStoppedByOperator } from "../../status/health/survey.ts";
import type { Problem } from "../../status/health_types.ts";
import type { StatusDocument } from "../../status/types.ts";
import { CommandError } from "../../base/exit.ts";
import type { Survey, Target } from "./facts.ts";
import { IN_MAINTENANCE } from "./plan/refusals.ts";
import type { Ports } from "./ports.ts";

/** Milliseconds between two reports of a wait. */
const REPORT_INTERVAL = 5_000;
/** A changed group must outlast its first health checks by this many milliseconds. */
const STEADY_MS = 3_000;
/** Replicas with different settings may be unable to connect until both agents have restarted. */
const RECONNECT_MS = 30_000;
const IN_TRANSITION = ["taking", "starting", "stopping"];
const LASTING = ["banned", "standby", "unfit", "constraint", "unreachable", "unconfigured"];

/** A wait has reached its time limit. */
export class TimedOut extends CommandError {}

/** A node has lost its replica, its links or its agent through the change. */
export class Harmed extends CommandError {}

/** A new or changed group does not run. */
export class GroupFailed extends CommandError {
  constructor(readonly group: string, why: string) {
    super(`group ${group} did not start: ${why}`);
  }
}

/** Rethrows the failure of a step or a wait as the fault of the change. */
export function asHarm(error: unknown): never {
  throw error instanceof CommandError ? new Harmed(error.message) : error;
}

type Statuses = readonly StatusDocument[];
/** Returns what is still missing, or undefined if the wait is over. */
type Probe = (statuses: Statuses) => string | undefined | Promise<string | undefined>;

const problemsOf = (statuses: Statuses) =>
  statuses.flatMap((status) => reportedHealth(status).problems)
    // An acknowledged resync must still be awaited.
    .filter((each) => each.severity !== "info" || each.acknowledged && isResync(each));
const isResync = ({ code, overdue }: Problem) => code === "resync-running" && !overdue;

/** Whether every candidate has an objection that no wait will remove. */
function hasNoNode(statuses: Statuses, name: string): boolean {
  const groups = statuses.flatMap(({ groups }) => groups);
  // A check may be waiting for another group.
  if (groups.some(({ state }) => IN_TRANSITION.includes(state))) return false;
  const views = groups.filter((it) => it.name === name && it.candidates?.length);
  return views.length > 0 &&
    views.every(({ state, candidates, checks = [] }) =>
      state !== "running" && candidates!.every(({ objection }) =>
        objection?.code === "check-failed"
          // A service may need a while to choose its primary.
          ? checks.some((it) => it.name === objection.check && it.expect === undefined)
          : LASTING.includes(objection?.code ?? "")
      )
    );
}

/** Polls the agents of all surveyed nodes. */
export class Watch {
  readonly #ports: Ports;
  readonly #nodes: readonly string[];
  readonly #before: Statuses;

  constructor(ports: Ports, { hosts }: Survey) {
    this.#ports = ports;
    this.#nodes = hosts.map(({ node }) => node);
    this.#before = hosts.flatMap(({ status }) => status ?? []);
  }

  /** Waits until every agent answers and `probe` is satisfied. */
  async until(probe: Probe, awaitsResync = false, polled = this.#nodes): Promise<Statuses> {
    const { nodes, now, pause, say, timeout } = this.#ports;
    for (let since = now(), saidAt = since, said = "";; await pause()) {
      const answers = await Promise.all(polled.map((node) => nodes.status(node)));
      const statuses = answers.flatMap((status) => status ?? []);
      const silent = polled[answers.indexOf(null)];
      const missing = silent ? `the agent on ${silent} does not answer` : await probe(statuses);
      if (missing === undefined) return statuses;
      if (awaitsResync && problemsOf(statuses).some(isResync)) since = now();
      if (now() - since >= timeout) {
        throw new TimedOut(`timed out after ${timeout / 1000} s: ${missing}`);
      }
      if (missing === said || now() - saidAt < REPORT_INTERVAL) continue;
      [said, saidAt] = [missing, now()];
      say(`Waiting: ${missing}`);
    }
  }

  /** Waits until one agent answers. OpenRC does not wait for that when it starts the agent. */
  async agent(node: string): Promise<void> {
    await this.until(() => undefined, false, [node]);
  }

  /** Waits until the cluster can do without one agent. With `handsOver`, its groups must move. */
  redundancy(handsOver: boolean): Promise<Statuses> {
    const { now } = this.#ports;
    let [since, harmedAt] = [now(), Infinity];
    return this.until((statuses) => {
      const short = statuses.find(({ quorum }) => !quorum.have || quorum.votes < quorum.expected);
      if (short !== undefined) return `${short.node} does not reach all voters`;
      const busy = statuses.flatMap(({ groups }) => groups)
        .find(({ state }) => IN_TRANSITION.includes(state));
      if (busy !== undefined) return `group ${busy.name} is ${busy.state}`;
      // A change that has cost one node its replica would do the same to the next node.
      const harm = problemsOf(statuses).find(({ id, code }) =>
        meaningOf(code).apply === "halts" &&
        !problemsOf(this.#before).some((each) => each.id === id)
      );
      harmedAt = harm === undefined || problemsOf(statuses).some(isResync)
        ? Infinity
        : Math.min(harmedAt, now());
      if (now() - harmedAt > RECONNECT_MS) throw new CommandError(problemText(harm!));
      if (harm !== undefined) return problemText(harm);
      // A replica that is still opening may yet fail.
      const opening = statuses.find(({ node, nodes }) =>
        nodes.some((it) => it.name === node && it.opening)
      );
      if (opening !== undefined) return `${opening.node} is opening its replicas`;
      if (problemsOf(statuses).some(isResync)) since = now();
      if (!handsOver || now() - since > RECONNECT_MS) return undefined;
      const behind = statuses.flatMap(({ volumes }) => volumes)
        .find(({ role, peers, upToDate }) =>
          role === "Primary" && peers.some(({ node }) => !upToDate.includes(node))
        );
      return behind && `the replicas of volume ${behind.name} are not in sync`;
    }, true);
  }

  /** Waits until a group runs on a node. */
  async owner(group: string, node: string): Promise<void> {
    await this.until((all) =>
      all.every(({ groups }) =>
          groups.some((it) => it.name === group && it.owner === node && it.state === "running")
        )
        ? undefined
        : `group ${group} is not running on ${node} yet`
    );
  }

  /** Waits until all nodes hear each other on their first links. */
  async firstLink(): Promise<void> {
    await this.until((all) =>
      all.flatMap(({ node, nodes }) =>
        nodes.filter(({ name, links }) => name !== node && links[0]?.up === false)
          .map(({ name, links }) => `${node} does not hear ${name} at ${links[0]!.address}`)
      )[0]
    ).catch(asHarm);
  }

  /** Waits until every node knows that all replicas of these volumes are up to date. */
  async resync({ config }: Target, names: readonly string[]): Promise<void> {
    const replicasOf = (name: string) =>
      config.volumes.find((it) => it.name === name && names.includes(name))?.replicas ?? [];
    await this.until(
      (all) =>
        all.flatMap((status) =>
          status.volumes.flatMap(({ name, upToDate, disk }) =>
            replicasOf(name).filter(({ node }) =>
              !upToDate.includes(node) || status.node === node && disk !== "UpToDate"
            ).map(({ node }) => `the replica of volume ${name} on ${node} is not up to date`)
          )
        )[0],
      true,
    );
  }

  /** Waits until a node has an up-to-date replica of every volume that a group is serving. */
  replicasOn(node: string, group: string): Promise<Statuses> {
    return this.until((statuses) =>
      statuses.flatMap(({ groups, volumes }) => {
        const { resources = [] } = groups.find(({ name }) => name === group) ?? {};
        return volumes.filter(({ name, role, upToDate }) =>
          role === "Primary" && !upToDate.includes(node) &&
          resources.some(({ id }) => id === `volume:${name}`)
        ).map(({ name }) => `the replica of volume ${name} on ${node} is not up to date`);
      })[0], true);
  }

  /** Waits until every agent runs the configuration, and the voters have followed. */
  configuration(hash: string): Promise<Statuses> {
    return this.until((statuses) =>
      statuses.flatMap(({ node, config, quorum, maintenance }) => {
        if (maintenance) throw new CommandError(IN_MAINTENANCE);
        if (config?.waitsFor) return `the cluster is waiting for ${config.waitsFor}`;
        if (config?.running !== hash) return `${node} does not run the configuration yet`;
        return quorum.have ? [] : `${node} has no quorum`;
      })[0]
    );
  }

  /**
   * Waits until these groups have been running steadily with their configured resources.
   *
   * @param guarded those that were running, and whose outage must end as soon as possible
   * @throws {GroupFailed} at the first failure of one of them, or at the time limit
   */
  async groups(
    { config }: Target,
    names: readonly string[],
    isStage = false,
    guarded: readonly string[] = [],
  ): Promise<void> {
    const { now, timeout } = this.#ports;
    const wanted = config.groups.filter(({ name, candidates }) =>
      names.includes(name) && candidates.some((node) => this.#mayRun(node))
    );
    if (wanted.length === 0) return;
    // The agent may notice that a service has exited only at a health check.
    const checks = wanted.flatMap(({ resources }) => resources).filter(runsPrograms)
      .map(({ monitorInterval, fall = 1 }) => monitorInterval * fall);
    const required = (config.checks ?? []).filter(({ name }) =>
      wanted.some(({ checks }) => checks?.some((it) => it.name === name && it.weight === undefined))
    );
    checks.push(
      ...required.map((it) => Math.max(it.interval, "timeout" in it ? it.timeout : 0) * it.fall),
    );
    // A check that has failed during the change needs this long to pass again.
    const recovery = STEADY_MS +
      Math.max(0, ...required.map(({ interval, rise }) => interval * rise));
    // A stage adds no resource, and the service of a moved one is waiting for the next stage.
    const steady = isStage ? 0 : Math.min(STEADY_MS + Math.max(0, ...checks), timeout / 2);
    let [since, hopeAt, restarts, late] = [now(), now(), 0, ""];
    await this.until((statuses) => {
      if (statuses.some(({ maintenance }) => maintenance)) throw new CommandError(IN_MAINTENANCE);
      const waits = wanted.flatMap(({ name, resources }) => {
        const why = this.#whyDown(statuses, name, resources.map(({ id }) => id));
        return why === undefined ? [] : [{ name, why }];
      });
      const lost = waits.find(({ name }) => guarded.includes(name) && hasNoNode(statuses, name));
      if (lost === undefined) hopeAt = now();
      else if (now() - hopeAt >= recovery) throw new GroupFailed(lost.name, lost.why);
      const count = statuses.flatMap(({ groups }) => groups).filter((it) => names.includes(it.name))
        .flatMap(({ resources }) => resources).reduce((sum, it) => sum + (it.restarts ?? 0), 0);
      if (waits.length > 0 || count !== restarts) since = now();
      [restarts, late] = [count, waits[0]?.name ?? ""];
      return waits[0]?.why ??
        (now() - since < steady
          ? "the groups have not passed their first health checks"
          : undefined);
    }).catch((error) => {
      throw error instanceof TimedOut && late ? new GroupFailed(late, error.message) : error;
    });
  }

  /**
   * Waits for the verdict OK, apart from the `earlier` problems that do not concern the
   * `repaired` nodes and volumes. Returns the remaining problems, including acknowledged ones.
   */
  async health(repaired: readonly string[], earlier: readonly string[]): Promise<Problem[]> {
    const old = problemsOf(this.#before.filter(({ quorum }) => quorum.have))
      .filter(({ id }) => earlier.includes(id))
      .filter((each) => !isResync(each) && !repaired.includes(each.subject.name))
      .filter(({ code }) => meaningOf(code).apply !== "repairs");
    const isExcused = ({ id, code }: Problem) =>
      meaningOf(code).apply === "ignores" ||
      old.some((each) => each.id === id);
    const statuses = await this.until(
      (statuses) => problemsOf(statuses).filter((each) => !isExcused(each)).map(problemText)[0],
      true,
    );
    const accepted = statuses.flatMap((status) => reportedHealth(status).problems)
      .filter(({ acknowledged }) => acknowledged);
    const remaining = [...accepted, ...problemsOf(statuses)];
    return [...new Map(remaining.map((each) => [each.id, each])).values()];
  }

  #mayRun(node: string): boolean {
    return this.#nodes.includes(node) && !this.#before.flatMap(({ nodes }) => nodes)
      .some(({ name, state }) => name === node && state === "standby");
  }

  #whyDown(statuses: Statuses, name: string, ids: readonly string[]): string | undefined {
    const viewsIn = (all: Statuses) =>
      all.flatMap((status) =>
        status.groups.filter((each) => each.name === name).map((group) => ({ ...group, status }))
      );
    const views = viewsIn(statuses);
    if (views.some(isStoppedByOperator)) return undefined;
    const active = views.find(({ owner, status }) => owner === status.node);
    const running = active?.resources.filter(({ state }) => state === "running").map(({ id }) =>
      id
    );
    if (active?.state === "running" && running!.join() === ids.join()) {
      return problemsOf([active.status]).filter(({ stops }) => stops?.includes(name)).map(
        problemText,
      )[0];
    }
    const earlier = viewsIn(this.#before).find(({ state }) => state === "running")?.failed ?? {};
    for (const { failed = {}, status: { node } } of views) {
      if (failed[node] === undefined || failed[node] === earlier[node]) continue;
      throw new GroupFailed(name, `on ${node}, ${failed[node]}`);
    }
    return `group ${name} is not running yet: ${(active ?? views[0])?.reason}`;
  }
}
