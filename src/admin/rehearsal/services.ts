/** Starts, checks and stops the resources of a group inside the sandbox. */
import { requestEndpoint } from "../../resource/health/request.ts";
import type { RehearsalOrder } from "../../agent/rehearsal/rehearsal_process.ts";
import { causeLines } from "../../base/cause_lines.ts";
import { errorMessage } from "../../base/errors.ts";
import { formatSeconds } from "../../base/format.ts";
import { mountPointOf, runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { RehearsalPlan } from "../../config/constraints/rehearsal_plan.ts";
import { healthWaitOf } from "../../config/constraints/resource_times.ts";
import { endpointsOf } from "../../config/endpoint_types.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { runningMs, watchPauses } from "../../os/process/running_time.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import { askService } from "../../resource/health/ask.ts";
import { childEnvironment, type Member } from "../../resource/kind.ts";
import { maskSecrets } from "../../resource/output_secrets.ts";
import { sendLine } from "../../resource/process/job_channel.ts";
import { createResource } from "../../resource/runner/resource.ts";
import { gatedUnitOf, setPermit } from "../../resource/systemd/start_gate.ts";
import { hasSystemd, showParts, showUnit, systemctl } from "../../resource/systemd/systemctl.ts";
import type { RehearsalResult } from "../../status/rehearsal_status.ts";
import { INSIDE } from "./sandbox.ts";
import { emptyLargeLogs, journalLines, logSizes, newLogLines } from "./service_logs.ts";

/** The order for the process in the sandbox. */
export interface ServiceOrder extends Pick<RehearsalOrder, "node" | "group" | "plan"> {
  /** The agent's PATH. */
  readonly path: string;
  readonly runtimeDir: string;
  /** Begins each message, because the programs that build the sandbox share the output. */
  readonly mark: string;
}

/** One line of the output of the process in the sandbox. */
export type ServiceMessage = { readonly step: string } | RehearsalResult;

/** Timeouts are multiplied by this, because the view of a volume is slower than the volume. */
const SLOWER = 2;
/** Milliseconds. A service that exits just after its start must do so before its health check. */
const TIMES = { systemd: 120_000, endpoint: 300_000, settle: 1000, retry: 250 } as const;
const KEPT = { lines: 40, reason: 600 } as const;
/** No other node can use an address of the sandbox, so it need not expire. In seconds. */
const ADDRESS_LIFETIME = 86_400;

/** Carries out the order, and exits. Outside a sandbox there is no order, so nothing is changed. */
export async function runServices(): Promise<never> {
  const order: ServiceOrder = JSON.parse(Deno.readTextFileSync(`${INSIDE}/order`));
  const send = (message: ServiceMessage) => sendLine(message, order.mark);
  using _pauses = watchPauses();
  try {
    Deno.env.set("PATH", order.path);
    Deno.mkdirSync(order.runtimeDir, { recursive: true });
    await emptyLargeLogs();
    if (hasSystemd()) await withTimeout(TIMES.systemd, awaitSystemd);
    send(await new Services(order, (step) => send({ step })).rehearse());
  } catch (error) {
    send({ outcome: "impossible", reason: errorMessage(error) });
  }
  Deno.exit(0);
}

async function awaitSystemd(signal: AbortSignal): Promise<void> {
  while ((await systemctl(["start", "bascule-rehearsal.target"], signal)).code !== 0) {
    await pause(TIMES.retry, signal);
  }
}

/** The volumes are mounted already, because a user namespace can make only bind mounts of them. */
function inSandbox({ resource, volume }: RehearsalPlan["steps"][number]): ResourceConfig {
  const path = mountPointOf(resource);
  if (path === undefined) return resource;
  const { device = "", options = "" } = resource.kind === "mount" ? resource : {};
  // systemd and the Filesystem scripts create their mount points.
  if (resource.kind !== "mount") Deno.mkdirSync(path, { recursive: true });
  const flags: string[] = options.split(",").filter((each) => each === "ro" || each === "noexec");
  // The kernel refuses to change the flags of a mount unless the inherited ones are repeated.
  if (flags.length > 0) flags.push("nodev", "nosuid");
  return {
    ...resource,
    kind: "mount",
    path,
    device: volume === undefined ? device : `${INSIDE}/volumes/${volume}`,
    options: [options.split(",").includes("rbind") ? "rbind" : "bind", ...flags].join(","),
  };
}

class Services {
  readonly #plan: RehearsalPlan;
  readonly #members: readonly Member[];
  readonly #onStep: (text: string) => void;
  readonly #environmentOf: (id: string) => Record<string, string>;
  readonly #output = new Map<string, string[]>();
  readonly #deaths = new Map<string, string>();
  /** The resources whose output can explain a failure of the current step. */
  #suspects: readonly Member[] = [];
  #logs = logSizes();

  constructor({ node, group, plan, runtimeDir }: ServiceOrder, onStep: (text: string) => void) {
    this.#plan = plan;
    this.#onStep = onStep;
    const identity = { node, group, runtimeDir, instance: INSIDE, epoch: () => 0 };
    this.#environmentOf = (id) => childEnvironment(identity, id);
    const configs = plan.steps.map(inSandbox);
    this.#members = configs.map((config, index) => ({
      config,
      kind: createResource(config, {
        ...identity,
        addressLifetime: ADDRESS_LIFETIME,
        before: configs.slice(0, index),
        mounts: configs.flatMap((each) => mountPointOf(each) ?? []),
        log: () => {},
        output: () => {},
        printed: (id, line) =>
          this.#output.set(id, [...this.#output.get(id) ?? [], line].slice(-KEPT.lines)),
        died: (reason) => this.#deaths.set(config.id, reason),
        volumes: (name) => {
          throw new Error(`the sandbox has no device for volume ${name}`);
        },
      }),
    }));
    // A service may require a later unit, which its start gate would skip.
    for (const unit of configs.flatMap((each) => gatedUnitOf(each) ?? [])) {
      setPermit(unit, "starting", true);
    }
  }

  async rehearse(): Promise<RehearsalResult> {
    try {
      await this.#runSteps();
    } catch (error) {
      const mask = (text: string) =>
        this.#members.reduce((rest, { config }) => maskSecrets(rest, config), text);
      const evidence = await this.#evidence()
        .catch((cause) => [`cannot read the logs of the sandbox: ${errorMessage(cause)}`]);
      const output = causeLines(evidence.map(mask));
      const reason = mask(errorMessage(error)).slice(0, KEPT.reason).toWellFormed();
      return { outcome: "failed", reason, output };
    }
    const omitted = this.#plan.omitted.map(({ id }) => id).join(", ");
    if (omitted === "") return { outcome: "passed" };
    return { outcome: "partial", reason: `nothing failed, but it left out ${omitted}` };
  }

  async #runSteps(): Promise<void> {
    const services = this.#members.filter(({ config }) => runsPrograms(config));
    for (const member of this.#members) {
      const { config, kind } = member;
      if (services.includes(member)) this.#logs = logSizes();
      await this.#step(`${config.id}: start`, [member], async () => {
        await limited(config.startTimeout + healthWaitOf(config), (signal) => kind.start(signal));
        await requireUnits(config, (result) => result === "success");
      });
    }
    await pause(TIMES.settle);
    for (const member of services) {
      await this.#step(`${member.config.id}: health check`, [member], () => this.#check(member));
    }
    for (const member of this.#members.filter(({ config }) => config.healthCheck)) {
      await this.#step(`${member.config.id}: health`, [member], () => this.#ask(member.config));
    }
    for (const endpoint of endpointsOf(this.#plan.endpoint)) {
      const patience = Math.max(...services.map(({ config }) => config.startTimeout));
      const request = () =>
        retry(Math.min(patience, TIMES.endpoint), () => requestEndpoint(endpoint));
      await this.#step("endpoint: request", services, request);
    }
    // A service that cannot write its data often notices that only when it stops.
    for (const member of services.toReversed()) {
      const { config, kind } = member;
      this.#logs = logSizes();
      await this.#step(`${config.id}: stop`, [member], async () => {
        const { clean } = await limited(config.stopTimeout, (signal) => kind.stop(signal, false));
        if (!clean) throw new Error("the service had to be killed");
        // Many healthy services exit with an error code after SIGTERM.
        await requireUnits(config, (result) => result !== "timeout" && result !== "core-dump");
      });
    }
  }

  async #step(name: string, suspects: readonly Member[], work: () => Promise<void>) {
    const began = runningMs();
    this.#suspects = suspects;
    await work().catch((error) => {
      throw new Error(`${name} failed: ${errorMessage(error)}`);
    });
    this.#onStep(`${name} succeeded (${formatSeconds(runningMs() - began, 1)})`);
  }

  /** A service has as long to become healthy as the agent would give it. */
  async #check({ config, kind }: Member): Promise<void> {
    const { id, fall = 1, monitorInterval, monitorTimeout } = config;
    await retry(healthWaitOf(config) + fall * monitorInterval, async () => {
      if (this.#deaths.has(id)) throw new Error(this.#deaths.get(id));
      if (monitorInterval === 0) return null;
      return await limited(monitorTimeout, (signal) => kind.monitor(signal)).then(
        ({ state, reason = `it is ${state}`, caveat }) =>
          state === "running" ? caveat?.failure ?? caveat?.doubt ?? null : reason,
        errorMessage,
      );
    });
    await requireUnits(config, (result) => result === "success");
  }

  async #ask(resource: ResourceConfig): Promise<void> {
    const { id, healthCheck, startTimeout } = resource;
    const group = this.#members.map(({ config }) => config);
    const question = { test: healthCheck!, resource, group, environment: this.#environmentOf(id) };
    await retry(Math.min(SLOWER * startTimeout, TIMES.endpoint), async () => {
      const outcome = await askService(question, new AbortController().signal);
      return outcome.type === "passed" ? null : outcome.reason;
    });
  }

  async #evidence(): Promise<string[]> {
    const configs = this.#suspects.map(({ config }) => config);
    const units = (await Promise.all(configs.map(unitsOf))).flat().map(({ Id }) => Id);
    return [
      ...configs.flatMap(({ id }) => this.#output.get(id) ?? []),
      ...await journalLines(units),
      ...newLogLines(this.#logs),
    ];
  }
}

function limited<T>(timeout: number, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  return withTimeout(SLOWER * timeout, work);
}

/** Repeats an attempt that resolves to its error, or to null. */
async function retry(patience: number, attempt: () => Promise<string | null>): Promise<void> {
  for (const end = runningMs() + patience;; await pause(TIMES.retry)) {
    const failure = await attempt();
    if (failure === null) return;
    if (runningMs() >= end) throw new Error(failure);
  }
}

async function unitsOf(config: ResourceConfig) {
  const unit = gatedUnitOf(config);
  if (unit === undefined || !hasSystemd()) return [];
  return await withTimeout(TIMES.systemd, async (signal) => {
    const main = await showUnit(unit, signal);
    return [main, ...await showParts(main, signal)];
  });
}

/** A unit such as Debian's postgresql.service is active even if its parts have failed. */
async function requireUnits(config: ResourceConfig, isGood: (result: string) => boolean) {
  const failed = (await unitsOf(config)).find(({ Result }) => Result !== "" && !isGood(Result));
  if (failed) throw new Error(`${failed.Id} has failed with result ${failed.Result}`);
}
