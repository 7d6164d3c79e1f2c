/** Runs the named checks of this node, and reports their results after `rise` and `fall`. */
import { errorMessage } from "../../base/errors.ts";
import type {
  CheckConfig,
  CommandCheck,
  InstanceCheck,
  UrlCheck,
} from "../../config/check_types.ts";
import { canonical } from "../../config/syntax/canonical.ts";
import { formatDuration } from "../../config/syntax/units.ts";
import {
  type PromotionBar,
  resultKey,
  type Results,
  unansweredKey,
  unpromotableKey,
} from "../../config/constraints/check_results.ts";
import { interfaceByName } from "../../os/net/netlink.ts";
import { pause } from "../../os/process/timers.ts";
import { runCommand } from "../../resource/process/child.ts";
import { instanceName } from "../../config/constraints/instances.ts";
import { requestEndpoint } from "../../resource/health/request.ts";
import { promotionBarIn } from "./patroni.ts";

/** The callbacks through which a checker reports results and queries the state of groups. */
export interface CheckerEvents {
  /** All results so far. It is called on changes only. */
  results(results: Results): void;
  /** Whether a group runs on this node, or null while it is being adopted or started. */
  runs(group: string): boolean | null;
  /** Whether this node is expected to start a group that is not running. */
  expects(group: string): boolean;
  /** Whether a group that depends on a check is running on this node. */
  isReliedOn(check: string): boolean;
  /** A check has begun to fail, or passes again. With `isRole`, neither is a fault or a repair. */
  changed(name: string, passes: boolean, detail: string, isRole: boolean): void;
}

interface Attempt {
  readonly succeeded: boolean;
  readonly detail: string;
  /** The attempt shows nothing about the role of the service, because that did not respond. */
  readonly isUnanswered?: boolean;
  readonly bar?: PromotionBar | undefined;
}

/** The checks of one node. It has no timer while there are none. */
export class Checker {
  readonly #node: string;
  readonly #events: CheckerEvents;
  /** By the canonical text of the check's settings. */
  readonly #loops = new Map<string, AbortController>();
  readonly #passes = new Map<string, boolean>();
  /** The failing checks with `expect` whose last `fall` attempts got no answer. */
  readonly #unanswered = new Set<string>();
  /** The checks whose service would not make this node its primary. */
  readonly #bars = new Map<string, PromotionBar>();

  /** Runs nothing before `follow`. */
  constructor(node: string, events: CheckerEvents) {
    this.#node = node;
    this.#events = events;
  }

  /** Runs these checks from now on. A changed check keeps its result until `rise` or `fall` is met. */
  follow(checks: readonly CheckConfig[]): void {
    const wanted = new Map(checks.map((check) => [canonical(check), check]));
    for (const [key, loop] of this.#loops) {
      if (wanted.has(key)) continue;
      loop.abort();
      this.#loops.delete(key);
    }
    for (const [key, check] of wanted) {
      if (this.#loops.has(key)) continue;
      const loop = new AbortController();
      this.#loops.set(key, loop);
      void this.#repeat(check, loop.signal);
    }
    const gone = new Set(this.#passes.keys()).difference(new Set(checks.map(({ name }) => name)));
    for (const name of gone) {
      this.#passes.delete(name);
      this.#unanswered.delete(name);
      this.#bars.delete(name);
    }
    if (gone.size > 0) this.#report();
  }

  /** Ends all checks, and kills the commands that are running. */
  close(): void {
    for (const loop of this.#loops.values()) loop.abort();
    this.#loops.clear();
  }

  async #repeat(check: CheckConfig, signal: AbortSignal): Promise<void> {
    const { name, interval, invert, rise, fall, expect } = check;
    const attempt = this.#probeOf(check, signal);
    for (let contrary = 0, silent = 0; !signal.aborted;) {
      const began = performance.now();
      const { succeeded, detail, isUnanswered, bar } = await attempt();
      if (signal.aborted) return;
      silent = expect !== undefined && isUnanswered ? silent + 1 : 0;
      const [before, passes] = [this.#passes.get(name), succeeded !== invert && silent === 0];
      contrary = passes === before ? 0 : contrary + 1;
      // The node takes no group without a result, so the first one counts immediately, unless a
      // single failure would then stop a running group.
      const isFirst = before === undefined && (passes || !this.#events.isReliedOn(name));
      if (isFirst || contrary >= (passes ? rise : fall)) {
        contrary = 0;
        this.#passes.set(name, passes);
        if (passes !== (before ?? true)) {
          this.#events.changed(name, passes, detail, expect !== undefined);
        }
        this.#report();
      }
      if (silent >= fall && !this.#unanswered.has(name)) {
        this.#unanswered.add(name);
        this.#events.changed(name, false, detail, false);
        this.#report();
      } else if (silent === 0 && this.#unanswered.delete(name)) this.#report();
      if (!isUnanswered) this.#setBar(name, bar);
      await pause(Math.max(0, began + interval - performance.now()), signal);
    }
  }

  #setBar(name: string, bar: PromotionBar | undefined): void {
    if (bar === this.#bars.get(name) || !this.#passes.has(name)) return;
    if (bar === undefined) this.#bars.delete(name);
    else this.#bars.set(name, bar);
    this.#report();
  }

  #probeOf(check: CheckConfig, signal: AbortSignal): () => Attempt | Promise<Attempt> {
    if (!("instance" in check)) return probeOf(check, this.#node, signal);
    const name = instanceName(check.instance, this.#node);
    // A failure would stop healthy groups while a restarted agent adopts the instance, or after a
    // push that adds the instance together with its check.
    const isUndecided = () =>
      this.#events.runs(name) === null ||
      !this.#passes.has(check.name) && this.#events.isReliedOn(check.name) &&
        this.#events.expects(name);
    return async () => {
      while (isUndecided() && !signal.aborted) {
        await pause(check.interval, signal);
      }
      const succeeded = this.#events.runs(name) === true;
      return { succeeded, detail: `${name} is ${succeeded ? "running" : "not running"}` };
    };
  }

  #report(): void {
    const entries = [...this.#passes].map(([name, passes]) => [resultKey(name), passes]);
    const silent = [...this.#unanswered].map((name) => [unansweredKey(name), false]);
    // At most one further entry for each check keeps the heartbeat within its limits.
    const bars = [...this.#bars].filter(([name]) => !this.#unanswered.has(name))
      .map(([name, bar]) => [unpromotableKey(name, bar), false]);
    this.#events.results(Object.fromEntries([...entries, ...silent, ...bars]));
  }
}

/** Why a check fails at one attempt, or null. A check with `expect` fails only without an answer. */
export async function attemptOnce(
  check: Exclude<CheckConfig, InstanceCheck>,
  node: string,
): Promise<string | null> {
  const { succeeded, detail, isUnanswered } = await probeOf(
    check,
    node,
    new AbortController().signal,
  )();
  const fails = check.expect === undefined ? succeeded === check.invert : isUnanswered;
  return fails ? detail : null;
}

function probeOf(
  check: Exclude<CheckConfig, InstanceCheck>,
  node: string,
  signal: AbortSignal,
): () => Attempt | Promise<Attempt> {
  if ("command" in check) return commandProbe(check, node, signal);
  if ("url" in check) return () => request(check, signal);
  const { interface: named } = check;
  return () => carrierOf(typeof named === "string" ? named : named[node]!);
}

async function request(check: UrlCheck, signal: AbortSignal): Promise<Attempt> {
  let isAnswer = false;
  const declined = () => void (isAnswer = true);
  let response = "";
  const reason = await requestEndpoint(check.url, signal, {
    timeout: check.timeout,
    isStrict: true,
    declined,
    ...(check.expect === "one" && { received: (text: string) => void (response += text) }),
  });
  const bar = promotionBarIn(response);
  if (reason === null) return { succeeded: true, detail: "the request succeeded", bar };
  return { succeeded: false, detail: reason, isUnanswered: !isAnswer, bar };
}

function carrierOf(name: string): Attempt {
  try {
    const found = interfaceByName(name);
    const state = !found
      ? "does not exist"
      : !found.up
      ? "is down"
      : found.running
      ? "has a carrier"
      : "has no carrier";
    return { succeeded: found?.running ?? false, detail: `interface ${name} ${state}` };
  } catch (error) {
    return failure(error);
  }
}

/**
 * Creates a probe that runs a check's command. An attempt ends at the timeout even if the command
 * cannot be killed. No second command is started while the first is still running.
 */
function commandProbe(
  { name, command, user, timeout }: CommandCheck,
  node: string,
  signal: AbortSignal,
): () => Promise<Attempt> {
  const environment = { BASCULE_NODE: node, BASCULE_CHECK: name };
  const options = { command, environment, ...(user !== undefined && { user }), onLine: () => {} };
  const late = failure(`${command[0]} did not finish within ${formatDuration(timeout)}`);
  let running: Promise<Attempt> | null = null;
  return async () => {
    const over = new AbortController();
    const abort = () => over.abort();
    signal.addEventListener("abort", abort);
    const run = async () => {
      await running;
      if (over.signal.aborted) return late;
      return running = runCommand(options, over.signal)
        .then(({ code, text }) => ({ succeeded: code === 0, detail: text }), failure);
    };
    const result = await Promise.race([run(), pause(timeout, over.signal).then(() => late)]);
    signal.removeEventListener("abort", abort);
    abort();
    return result;
  };
}

function failure(error: unknown): Attempt {
  return { succeeded: false, detail: errorMessage(error), isUnanswered: true };
}
