/** Reads the `fence` key of a node: commands, standard fence agents, and methods with several devices. */

import {
  absolutePath,
  array,
  choice,
  duration,
  fail,
  type Reader,
  readTable,
  table,
  text,
} from "../syntax/schema.ts";
import type { TomlValue } from "../syntax/toml.ts";
import type { FenceAgent, FenceMethod } from "../types.ts";
import { boundedCommand } from "../values/bounded_command.ts";

/** Milliseconds that a fence command may take. */
const COMMAND_TIMEOUT = 30_000;
/**
 * The default timeout of a fence agent, in milliseconds. It exceeds the agent's own timeouts (20 s
 * for a power change by default), which produce better error messages.
 */
const AGENT_TIMEOUT = 60_000;
const MONITOR_INTERVAL = 5 * 60_000;
/** Parameters that select what an agent does. */
const RESERVED = ["action", "option", "help", "version"];

const command = boundedCommand(COMMAND_TIMEOUT, `["/usr/local/sbin/power", "off"]`);

const agentPath: Reader<string> = (value, problems) => {
  const name = text(value, problems);
  if (name === undefined || name.startsWith("/")) return name;
  return /^[\w-]+$/.test(name) ? `/usr/sbin/fence_${name.replace(/^fence_/, "")}` : fail(
    value,
    `${JSON.stringify(name)} is not a fence agent; write a name such as "ipmilan", or an ` +
      "absolute path",
    problems,
  );
};

/** An agent reads one parameter from each line, so a line break would add another parameter. */
const parameterValue: Reader<string> = (value, problems) => {
  const isPlain = value.kind === "integer" || value.kind === "float" || value.kind === "boolean";
  const written = isPlain ? String(value.value) : text(value, problems);
  return written !== undefined && /[\r\n]/.test(written)
    ? fail(value, "the value of a fence parameter cannot contain a line break", problems)
    : written;
};

function byParameter(reader: Reader<string>): Reader<Readonly<Record<string, string>>> {
  return (value, problems) => {
    const entries = [...table(value, problems)?.entries ?? []].flatMap(([name, entry]) => {
      const problem = RESERVED.includes(name)
        ? `bascule selects the agent's action; remove ${name}, and write action = "reboot" next ` +
          "to agent if the node is to be powered on again"
        : /^[A-Za-z][\w.-]*$/.test(name)
        ? null
        : `${
          JSON.stringify(name)
        } is not a parameter name; use a name from the agent's manual page`;
      const read = problem ? fail(entry.value, problem, problems) : reader(entry.value, problems);
      return read === undefined ? [] : [[name, read] as const];
    });
    return Object.fromEntries(entries);
  };
}

const agent: Reader<FenceAgent> = (value, problems) => {
  const body = table(value, problems);
  return body && readTable(body, problems, (reader) => {
    const path = reader.required("agent", agentPath, `"ipmilan"`)?.value;
    const parameters = reader.optional("parameters", byParameter(parameterValue))?.value ?? {};
    const files = reader.optional("parameter_files", byParameter(absolutePath));
    for (const name of Object.keys(files?.value ?? {})) {
      if (!Object.hasOwn(parameters, name)) continue;
      problems.error(files!.at, `${name} is also set in parameters; remove one of them`);
    }
    const rest = {
      parameters,
      parameterFiles: files?.value ?? {},
      action: reader.optional("action", choice(["off", "reboot"]))?.value ?? "off",
      timeout: reader.optional("timeout", duration(100))?.value ?? AGENT_TIMEOUT,
      monitorInterval: reader.optional("monitor_interval", duration(1000))?.value ??
        MONITOR_INTERVAL,
    };
    return path === undefined ? undefined : { agent: path, ...rest };
  });
};

const method: Reader<FenceMethod> = (value, problems) => {
  if (has(value, "agent") || has(value, "parameters")) return agent(value, problems);
  if (value.kind !== "table" || !has(value, "devices")) return command(value, problems);
  // `devices` accepts only fence agents. A command might power-cycle one supply at a time, which
  // would leave the node running.
  return readTable(value, problems, (reader) => {
    const devices = reader.optional("devices", array(agent, 1, "devices"))?.value;
    return devices && { devices };
  });
};

/** Reads one fence method, or an array of methods in the order in which they are tried. */
export const fenceMethods: Reader<readonly FenceMethod[]> = (value, problems) => {
  if (value.kind === "array") return array(method, 1, "methods")(value, problems);
  const only = method(value, problems);
  return only && [only];
};

function has(value: TomlValue, key: string): boolean {
  return value.kind === "table" && value.entries.has(key);
}
