/** The parts of the JSON Schema that one example cannot show: nested tables and alternative forms. */
import { RESOURCES, TABLES } from "./manual_tables.ts";

export type Schema = { readonly [keyword: string]: unknown };

/** The name under which the schema defines the keys below a heading of the manual. */
export function definitionName(heading: string): string {
  return heading.replace(".NAME", "").toLowerCase().match(/\w+/g)!.join("_");
}

export const keysOf = (heading: string): Schema => ({
  $ref: `#/definitions/${definitionName(heading)}`,
});
export const either = (...anyOf: Schema[]): Schema => anyOf.length === 1 ? anyOf[0]! : { anyOf };
export const arrayOf = (items: Schema): Schema => ({ type: "array", items });
export const words = (...all: string[]): Schema => ({ type: "string", enum: all });
/** A table whose keys the administrator chooses. */
export const named = (each: Schema): Schema => ({ type: "object", additionalProperties: each });

/** A table that has no other keys. */
export function table(properties: Record<string, Schema>, required: readonly string[]): Schema {
  return {
    type: "object",
    properties,
    ...(required.length > 0 && { required }),
    additionalProperties: false,
  };
}

export const TEXT = { type: "string" };
const TEXTS = arrayOf(TEXT);
const PARAMETERS = named({ type: ["string", "number", "boolean"] });
const perNode = (each: Schema) => either(each, named(each));
const kinds = (suffix: string) =>
  either(...TABLES.map(({ heading }) => heading).filter((it) => it.endsWith(suffix)).map(keysOf));

const FENCE = ["Fence agents", "alert and fence", "Several fence devices"].map(keysOf);
const SHORT_RESOURCE = { ...TEXT, pattern: `^(${Object.keys(RESOURCES).join("|")}):` };

/** By `DEFINITION.KEY`, or by `KEY` for all tables. A table with its own heading needs no entry. */
export const SHAPES: Readonly<Record<string, Schema>> = {
  "devices": arrayOf(keysOf("Fence agents")),
  "environment": named(TEXT),
  "environment_files": named(TEXT),
  "health": either(TEXT, TEXTS),
  "interface": perNode(TEXT),
  "parameter_files": named(TEXT),
  "parameters": PARAMETERS,
  "stop_signal": { type: ["string", "integer"] },
  "root.providers": named(kinds(" providers")),
  "cluster.alert": keysOf("alert and fence"),
  "cluster.watchdog": either(TEXT, keysOf("watchdog")),
  "notify.channels": named(kinds(" channels")),
  "power.ups": perNode(either(TEXT, TEXTS)),
  "nodes.links": arrayOf(either(TEXT, keysOf("Link tables"))),
  "nodes.fence": either(...FENCE, arrayOf(either(...FENCE))),
  "volumes.replicas": named(keysOf("replicas")),
  "volumes.export": either(TEXT, keysOf("export")),
  "replicas.address": either(TEXT, TEXTS),
  "snapshots.before": keysOf("before and after"),
  "snapshots.after": keysOf("before and after"),
  "backup.test": keysOf("backup.test"),
  "export.tls": either(words("none"), keysOf("tls")),
  "ocfs2.nodes": named({ type: "integer" }),
  "ocfs2.addresses": named(TEXT),
  "gfs2.nodes": named({ type: "integer" }),
  "gfs2.addresses": named(TEXT),
  "checks.command": perNode(TEXTS),
  "checks.url": perNode(TEXT),
  "hetzner_providers.servers": named({ type: "integer" }),
  "aws_providers.interfaces": named(TEXT),
  "command_providers.servers": named(TEXT),
  "groups.resources": arrayOf(either(SHORT_RESOURCE, ...Object.keys(RESOURCES).map(keysOf))),
  "groups.endpoint": either(TEXT, TEXTS),
  "groups.checks": arrayOf(either(TEXT, keysOf("Weighted checks"))),
  "rehearsal.mounts": named(TEXT),
  "vm.migrate": { type: ["boolean", "string"] },
};
