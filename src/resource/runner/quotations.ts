/**
 * Finds out which texts of a runner quote no program, so that the status port may show them. Pure.
 *
 * The runner builds its texts from its own words and from the failures in its events. Every failure
 * that is not known to be the agent's diagnosis gets a mark on its way in. A text that comes out without
 * a mark therefore quotes no program, however the runner has combined and delayed those failures.
 *
 * @module
 */
import { Runner } from "./runner.ts";
import type { ResourceStatus, RunnerEffect, RunnerEvent } from "./runner_types.ts";

/** A character for private use. A program that prints it can only make its text more private. */
const MARK = "\uE000";

/** A runner that sets `public` in the effects and states whose texts quote no program. */
export class QuotingRunner extends Runner {
  override step(now: number, event: RunnerEvent): RunnerEffect[] {
    return super.step(now, marked(event)).map(unmarked);
  }

  override status(index: number): Omit<ResourceStatus, "id" | "kind"> {
    const status = super.status(index);
    const { failure, doubt } = status;
    return {
      ...status,
      ...(doubt !== undefined && { doubt: plain(doubt) }),
      ...(failure !== undefined && { failure: plain(failure), ...flagOf(failure) }),
    };
  }
}

function marked(event: RunnerEvent): RunnerEvent {
  if (event.type === "died") return { ...event, reason: MARK + event.reason };
  if (event.type !== "finished") return event;
  const { failure, diagnosis, caveat } = event;
  return {
    ...event,
    ...(failure && failure !== diagnosis && { failure: MARK + failure }),
    // A service that fails its health test may be left running.
    ...(caveat?.failure && { caveat: { ...caveat, failure: MARK + caveat.failure } }),
  };
}

/** The reason of an abort keeps its mark, because it may return as the failure of the operation. */
function unmarked(effect: RunnerEffect): RunnerEffect {
  if (effect.type === "note") {
    const { level, text } = effect;
    return { ...effect, text: plain(text), ...(level !== "info" && { flag: flagOf(text) }) };
  }
  if (effect.type !== "startFailed" && effect.type !== "failed") return effect;
  const { reason, facts } = effect;
  const symptom = facts.symptom !== undefined && { symptom: plain(facts.symptom) };
  return { ...effect, reason: plain(reason), facts: { ...facts, ...symptom, ...flagOf(reason) } };
}

function plain(text: string): string {
  return text.replaceAll(MARK, "");
}

function flagOf(text: string): { readonly public?: true } {
  return text.includes(MARK) ? {} : { public: true };
}
