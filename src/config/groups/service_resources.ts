/**
 * Reads the resources that are system services: systemd units, LSB init scripts and Heartbeat
 * scripts. OCF resource agents are read in `ocf_resource.ts`, and containers in
 * `container_resource.ts`.
 *
 * @module
 */
import { containerResource, readContainer } from "./container_resource.ts";
import { composeResource, readCompose } from "./compose_resource.ts";
import { isPlainName } from "../values/names.ts";
import { lineToOcf, readOcf, warnOfAddress } from "./ocf_resource.ts";
import type { Place } from "../syntax/problem.ts";
import { readVm, vmResource } from "./vm_resource.ts";
import type { ResourceContext, Times } from "./resource_context.ts";
import {
  absolutePath,
  array,
  fail,
  type Field,
  type Reader,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { HeartbeatResource, LsbResource, ResourceConfig, SystemdResource } from "../types.ts";

/** The readers for the short form and the table form of one resource kind. */
interface Forms {
  /** Reads the short form. `words` is the text after `KIND:`. */
  line(
    words: string,
    at: Place,
    times: Times,
    context: ResourceContext,
  ): ResourceConfig | undefined;
  table(
    reader: TableReader,
    times: () => Times,
    context: ResourceContext,
  ): ResourceConfig | undefined;
}

const INIT_SCRIPTS = "/etc/init.d/";

/** The readers of each service kind. */
export const SERVICES = {
  systemd: {
    line: (words, at, times, context) => systemdResource({ value: words, at }, times, context),
    table(reader, times, context) {
      const unit = reader.required("unit", text, `"nginx.service"`);
      const base = times();
      return unit && systemdResource(unit, base, context);
    },
  },
  lsb: {
    line(words, at, times, context) {
      if (isPlainName(words)) return lsbResource(INIT_SCRIPTS + words, at, times, context);
      const fix = `the script's name, or { kind = "lsb", script = "/opt/web/init" } for a script ` +
        "in another directory";
      return refuse(at, words, `the name of a script in ${INIT_SCRIPTS}`, fix, context);
    },
    table(reader, times, context) {
      const script = reader.required("script", absolutePath, `"/etc/init.d/nginx"`);
      const base = times();
      return script && lsbResource(script.value, script.at, base, context);
    },
  },
  heartbeat: {
    line(words, at, times, context) {
      const [script = "", ...args] = (isAddress(words) ? `IPaddr::${words}` : words).split("::");
      // Drop empty arguments, as Heartbeat does by passing them through a shell.
      const given = args.filter((each) => each !== "");
      return heartbeatResource({ value: script, at }, given, undefined, times, context);
    },
    table(reader, times, context) {
      const script = reader.required("script", text, `"IPaddr"`);
      const args = reader.optional("args", array(word, 0, "arguments"));
      const directory = reader.optional("directory", absolutePath);
      const base = times();
      if (script === undefined) return undefined;
      return heartbeatResource(script, args?.value ?? [], directory?.value, base, context);
    },
  },
  ocf: { line: lineToOcf, table: readOcf },
  container: {
    line: (words, at, times, context) => containerResource({ value: words, at }, times, context),
    table: readContainer,
  },
  compose: {
    line: (words, at, times, context) => composeResource({ value: words, at }, times, context),
    table: readCompose,
  },
  vm: {
    line: (words, at, times, context) => vmResource({ value: words, at }, times, context),
    table: readVm,
  },
} as const satisfies Readonly<Record<string, Forms>>;

export type ServiceKind = keyof typeof SERVICES;

export function isServiceKind(kind: string): kind is ServiceKind {
  return Object.hasOwn(SERVICES, kind);
}

/** The systemd unit types that can be started as a resource. */
const UNIT_TYPES = ["service", "socket", "target", "mount", "automount", "swap", "path", "timer"];
const OTHER_UNIT_TYPES = ["device", "slice", "scope"];

/** Appends `.service` to a unit name without a type suffix, as systemctl does. */
function unitName(written: string): string {
  const type = written.slice(written.lastIndexOf(".") + 1);
  const hasType = written.includes(".") && [...UNIT_TYPES, ...OTHER_UNIT_TYPES].includes(type);
  return hasType ? written : `${written}.service`;
}

function systemdResource(
  { value, at }: Field<string>,
  base: Times,
  context: ResourceContext,
): SystemdResource | undefined {
  const unit = unitName(value);
  const type = unit.slice(unit.lastIndexOf(".") + 1);
  if (!/^[A-Za-z0-9:_.\\@-]+\.[a-z]+$/.test(unit) || unit.length > 255 || /^[.@]/.test(unit)) {
    return refuse(
      at,
      value,
      "the name of a systemd unit",
      `a name such as "nginx.service"`,
      context,
    );
  }
  if (!UNIT_TYPES.includes(type)) {
    return refuse(at, value, "started", `a unit of type ${UNIT_TYPES.join(", ")}`, context);
  }
  if (unit.includes("@.")) {
    const example = unit.replace("@.", "@1.");
    return refuse(
      at,
      value,
      "started because it is a template",
      `an instance such as "${example}"`,
      context,
    );
  }
  const stem = unit.replace(/\.service$/, "");
  const isService = stem !== unit;
  context.claims.claim(isService ? `service ${stem}` : `unit ${unit}`, at, context.problems);
  return { kind: "systemd", id: `systemd:${unitName(stem) === unit ? stem : unit}`, ...base, unit };
}

/**
 * An init script conflicts with a unit of the same name, because systemd generates a unit from each
 * script.
 */
function lsbResource(
  script: string,
  at: Place,
  base: Times,
  { claims, problems }: ResourceContext,
): LsbResource {
  const name = script.startsWith(INIT_SCRIPTS) ? script.slice(INIT_SCRIPTS.length) : script;
  claims.claim(`service ${name}`, at, problems);
  return { kind: "lsb", id: `lsb:${name}`, ...base, script };
}

/**
 * Whether an entry is a bare IP address, which is short for `IPaddr::ADDRESS`. Heartbeat uses the
 * same test.
 */
function isAddress(resource: string): boolean {
  return /^[0-9].*\.[0-9].*\.[0-9].*\.[0-9]/.test(resource);
}

function heartbeatResource(
  { value: script, at }: Field<string>,
  args: readonly string[],
  directory: string | undefined,
  base: Times,
  context: ResourceContext,
): HeartbeatResource | undefined {
  if (!isPlainName(script)) {
    const fix =
      'only the file name, such as "IPaddr", and specify its location with directory = "/opt/ha"';
    return refuse(at, script, "the name of a Heartbeat script", fix, context);
  }
  warnOfAddress(script, at, context);
  const name = [script, ...args].join("::");
  const isService = args.length === 0 && directory === undefined;
  const claim = isService ? `service ${script}` : `resource heartbeat:${name}`;
  context.claims.claim(claim, at, context.problems);
  const id = `heartbeat:${name}`;
  return { kind: "heartbeat", id, ...base, script, args, ...(directory && { directory }) };
}

const word: Reader<string> = (value, problems) => {
  const read = text(value, problems);
  // deno-lint-ignore no-control-regex
  if (read === undefined || !/[\x00-\x1f\x7f]/.test(read)) return read;
  return fail(value, "an argument contains a control character; remove it", problems);
};

function refuse(
  at: Place,
  written: string,
  what: string,
  fix: string,
  { problems }: ResourceContext,
): undefined {
  problems.error(at, `${JSON.stringify(written)} cannot be ${what}; write ${fix}`);
}
