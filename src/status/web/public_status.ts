/** Reduces the status document and the events to what any client of the status port may read. */
import { withoutQueries } from "../../base/urls.ts";
import type { ChangeFacts } from "../../config/changes/change.ts";
import type { MergedEvent, MergedLog } from "../timeline/types.ts";
import type { ConfigStatus, StatusDocument } from "../types.ts";
import { PUBLIC_FIELDS } from "./public_fields.ts";

const FIELDS = new Map(
  Object.entries(PUBLIC_FIELDS).map(([path, names]) => [path, new Set(names.split(" "))]),
);

/** The dashboard shows the facts of a group's events. Of other events, it needs these for incidents. */
const NODE_FACTS = ["link", "interface"];

/** The permitted fields, without the values of the configuration, which may be passwords. */
export function publicStatus(document: StatusDocument): StatusDocument {
  const { config } = document;
  const reduced = config === undefined ? document : { ...document, config: keysOnly(config) };
  return permitted(reduced, "") as StatusDocument;
}

/** The events, without the texts and facts that may quote the configuration. */
export function publicLog(log: MergedLog): MergedLog {
  return { ...log, events: log.events.map(publicEvent) };
}

function publicEvent(event: MergedEvent): MergedEvent {
  const { rule, group, text, known } = event;
  const isShown = ([name]: [string, unknown]) => group !== undefined || NODE_FACTS.includes(name);
  return {
    ...event,
    text: withoutQueries(rule === "config-file" ? placeOnly(text) : text),
    known: Object.fromEntries(Object.entries(known).filter(isShown)),
  };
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

/** `path` is the entry of the table that describes the value, or undefined for a plain field. */
function permitted(value: unknown, path: string | undefined): unknown {
  if (typeof value === "string") return withoutQueries(value);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((each) => permitted(each, path) ?? null);
  if (path === undefined) return undefined;
  const plain = FIELDS.get(path)!;
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, field]) => {
      const inner = [key, "*"].map((it) => path ? `${path}.${it}` : it).find((it) =>
        FIELDS.has(it)
      );
      const isListed = inner !== undefined || plain.has(key) || plain.has("*");
      const kept = isListed ? permitted(field, inner) : undefined;
      return kept === undefined ? [] : [[key, kept]];
    }),
  );
}
