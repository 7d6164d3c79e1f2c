/**
 * Reads resources of kind `compose`.
 *
 * @module
 */
import { normalize } from "node:path";
import type { Problems } from "../syntax/problem.ts";
import { absolutePath, array, type Field, type TableReader, text } from "../syntax/schema.ts";
import type { ComposeResource, ResourceConfig } from "../types.ts";
import { argv } from "../values/program.ts";
import { engine } from "./container_resource.ts";
import type { ResourceContext, Times } from "./resource_context.ts";

/** Reads the table form, `{ kind = "compose", name = "NAME", … }`. */
export function readCompose(
  reader: TableReader,
  times: () => Times,
  context: ResourceContext,
): ComposeResource | undefined {
  const name = reader.required("name", text, `"shop"`);
  const files = reader.optional("files", array(absolutePath, 1, "Compose files"));
  const given = reader.optional("engine", engine);
  const command = reader.optional("command", argv);
  const base = times();
  const resource = name && composeResource(name, base, context);
  return resource && {
    ...resource,
    ...(files && { files: files.value }),
    ...(given && { engine: given.value }),
    ...(command && { command: command.value }),
  };
}

/** Validates the name of a Compose project, and creates its resource. */
export function composeResource(
  { value: name, at }: Field<string>,
  base: Times,
  { claims, problems }: ResourceContext,
): ComposeResource | undefined {
  if (!/^[a-z0-9][a-z0-9_-]{0,63}$/.test(name)) {
    problems.error(
      at,
      `${JSON.stringify(name)} is not a valid name for a Compose project; write up to 64 ` +
        'lowercase letters, digits, "_" and "-", as in "compose:shop" or ' +
        '{ kind = "compose", name = "shop", files = ["/opt/shop/compose.yaml"] }',
    );
    return undefined;
  }
  claims.claim(`Compose project ${name}`, at, problems);
  const files = [`/etc/bascule/${name}/compose.yaml`];
  return { kind: "compose", id: `compose:${name}`, ...base, name, files };
}

/** Reports Compose files that only the active node could read. */
export function checkComposeFiles(
  { value: resources, at }: Field<readonly ResourceConfig[]>,
  problems: Problems,
): void {
  const mounts = resources.flatMap((each) => each.kind === "mount" ? [each.path] : []);
  for (const file of resources.flatMap((each) => each.kind === "compose" ? each.files : [])) {
    const mount = mounts.find((path) => normalize(`${file}/`).startsWith(normalize(`${path}/`)));
    if (mount === undefined) continue;
    problems.error(
      at,
      `${file} is on the group's file system ${mount}, so a passive node cannot check that it ` +
        "has the images; move the Compose file to a local directory, and keep only the data on " +
        mount,
    );
  }
}
