/** Reduces the status document and the events to what any client of the status port may read. */
import { withoutQueries } from "../../base/urls.ts";
import type { ChangeFacts } from "../../config/changes/change.ts";
import { healthOf } from "../health/health.ts";
import type { MergedEvent, MergedLog } from "../timeline/types.ts";
import type { ConfigStatus, StatusDocument } from "../types.ts";
import { PUBLIC_FIELDS, REDUCED_FIELDS, type Reducer } from "./public_fields.ts";
import { withPublicFailures } from "./public_groups.ts";
import { ownFacts, ownRuleText } from "./public_texts.ts";

/** The permitted fields of an object. Each has its own fields, or a reducer, or null if it is plain. */
type Fields = ReadonlyMap<string, Fields | Reducer | null>;

const FIELDS = fieldsAt("");

/** The dashboard shows the facts of a group's events. Of other events, it needs the numbers and these. */
const NODE_FACTS = ["link", "interface"];

/** The permitted fields, without the values of the configuration, which may be passwords. */
export function publicStatus(document: StatusDocument): StatusDocument {
  const { config } = document;
  const groups = document.groups.map(withPublicFailures);
  const reduced = { ...document, groups, ...(config && { config: keysOnly(config) }) };
  return permitted(reduced, FIELDS) as StatusDocument;
}

/**
 * Gives a public document the details of its problems and the reasons of its forecast. The agent's
 * own may quote a program, so they are derived again from the public fields.
 */
export function withDetails(document: StatusDocument): StatusDocument {
  const { health } = document;
  if (health === undefined) return document;
  const hasTexts = health.problems.some(({ details }) => details !== undefined) ||
    health.failover.some(({ reason }) => reason !== null);
  if (!hasTexts) return document;
  const derived = healthOf(document);
  const problems = health.problems.map(({ details: kept = [], ...problem }) => {
    const found = derived.problems.find(({ id }) => id === problem.id)?.details ?? [];
    const details = [...found, ...kept];
    return details.length === 0 ? problem : { ...problem, details };
  });
  const failover = health.failover.map((each) => {
    const found = derived.failover.find(({ group }) => group === each.group);
    return { ...each, reason: each.reason && (found?.reason ?? each.reason) };
  });
  return { ...document, health: { ...health, problems, failover } };
}

/** The events, without the texts and facts that may quote the configuration or a program. */
export function publicLog(log: MergedLog): MergedLog {
  return { ...log, events: log.events.map(publicEvent) };
}

function publicEvent(event: MergedEvent): MergedEvent {
  const { rule, group, text, known } = event;
  const isShown = ([name, fact]: [string, unknown]) =>
    group !== undefined || typeof fact === "number" || NODE_FACTS.includes(name);
  const facts = Object.fromEntries(Object.entries(known).filter(isShown));
  if (event.public) return { ...event, text: withoutQueries(text), known: facts };
  const shown = rule === "config-file"
    ? placeOnly(withoutChangedValues(text))
    : ownRuleText(rule, text);
  return { ...event, text: withoutQueries(shown), known: ownFacts(facts) };
}

/** Removes the values from a change that an earlier release has logged with its secrets. */
export function withoutChangedValues(text: string): string {
  return text.replace(/ was .*, becomes .*/s, " changes");
}

/** An error message about a place in a file may quote the text at that place. */
function placeOnly(text: string): string {
  return text.replace(/(:\d+:\d+): .*$/s, `$1: run "bascule check" for details`);
}

function keysOnly({ problem, ...rest }: ConfigStatus): ConfigStatus {
  const { live, restart, refused } = rest.changes;
  const key = ({ brief }: ChangeFacts) => brief;
  return {
    ...rest,
    live: live.map(key),
    restart: restart.map(key),
    refused: refused.map(key),
    problem: problem === null ? null : placeOnly(problem),
  };
}

/** The agent's main thread filters every snapshot, so the paths of the table are resolved only once. */
function fieldsAt(path: string): Fields {
  const fields = new Map<string, Fields | Reducer | null>(
    Object.entries(REDUCED_FIELDS[path] ?? {}),
  );
  for (const name of PUBLIC_FIELDS[path]!.split(" ")) fields.set(name, null);
  for (const inner of Object.keys(PUBLIC_FIELDS)) {
    const dot = inner.lastIndexOf(".");
    if (inner === "" || inner.slice(0, Math.max(0, dot)) !== path) continue;
    fields.set(inner.slice(dot + 1), fieldsAt(inner));
  }
  return fields;
}

function permitted(value: unknown, fields: Fields | null): unknown {
  if (typeof value === "string") return value.includes("?") ? withoutQueries(value) : value;
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((each) => permitted(each, fields) ?? null);
  if (fields === null) return undefined;
  const others = fields.get("*");
  const result: Record<string, unknown> = {};
  for (const key of Object.keys(value)) {
    const inner = fields.has(key) ? fields.get(key) : others;
    // An assignment to __proto__ would not create a field.
    if (inner === undefined || key === "__proto__") continue;
    const field = (value as Record<string, unknown>)[key];
    if (field === undefined) continue;
    const kept = typeof inner === "function"
      ? permitted(inner(field as never, value as never), null)
      : permitted(field, inner);
    if (kept !== undefined) result[key] = kept;
  }
  return result;
}
