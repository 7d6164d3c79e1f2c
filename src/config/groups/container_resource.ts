/**
 * Reads resources of kind `container`.
 *
 * @module
 */
import type { ResourceContext, Times } from "./resource_context.ts";
import {
  absolutePath,
  fail,
  type Field,
  type Reader,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { ContainerResource } from "../types.ts";

/** Reads the table form, `{ kind = "container", name = "NAME", … }`. */
export function readContainer(
  reader: TableReader,
  times: () => Times,
  context: ResourceContext,
): ContainerResource | undefined {
  const name = reader.required("name", text, `"web"`);
  const given = reader.optional("engine", engine);
  const base = times();
  const resource = name && containerResource(name, base, context);
  return resource && { ...resource, ...(given && { engine: given.value }) };
}

/** Validates the name of a container, and creates its resource. */
export function containerResource(
  { value: name, at }: Field<string>,
  base: Times,
  { claims, problems }: ResourceContext,
): ContainerResource | undefined {
  if (!/^[A-Za-z0-9][\w.-]{0,127}$/.test(name)) {
    const fix = 'create the container on each node ("podman create --name web IMAGE") and write ' +
      '"container:web"';
    problems.error(at, `${JSON.stringify(name)} is not a valid container name; ${fix}`);
    return undefined;
  }
  claims.claim(`container ${name}`, at, problems);
  return { kind: "container", id: `container:${name}`, ...base, name };
}

/** The name or the path of a container engine. */
export const engine: Reader<string> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined || written === "podman" || written === "docker") return written;
  if (written.startsWith("/")) return absolutePath(value, problems);
  const fix = `write "podman", "docker", or the path of a compatible program`;
  return fail(value, `${JSON.stringify(written)} is not a container engine; ${fix}`, problems);
};
