/**
 * Parses the faults that a user requests for their own configuration. An argument such as `a@5s` or
 * `a-b/0@8s+12s` gives the target, the time and the duration.
 */

import { nearest } from "../../config/syntax/suggest.ts";
import type { Config } from "../../config/types.ts";
import { parseDuration } from "../../config/syntax/units.ts";
import { EIO } from "../hardware/disk.ts";
import { RouteError, routesOf, type Topology } from "../hardware/routes.ts";
import type { Duration, TimedFault } from "./faults.ts";

/** An invalid fault argument. The message explains the correct syntax. */
export class FaultOptionError extends Error {
  override readonly name = "FaultOptionError";
}

/** The command-line options that request a fault, with the syntax of their arguments. */
export const FAULT_OPTIONS = {
  crash: "NODE@TIME",
  power: "NODE@TIME",
  stop: "NODE@TIME",
  restart: "NODE@TIME",
  cut: "NODE-NODE[/LINK]@TIME",
  heal: "NODE-NODE[/LINK]@TIME",
  unplug: "NODE@TIME",
  pause: "NODE@TIME+TIME",
  freeze: "NODE@TIME+TIME",
  "fail-disk": "NODE/VOLUME@TIME",
  standby: "NODE@TIME",
  unstandby: "NODE@TIME",
  move: "GROUP[>NODE]@TIME",
  cleanup: "GROUP@TIME",
} as const;

/** The name of a command-line option that requests a fault. */
export type FaultOption = keyof typeof FAULT_OPTIONS;

/** Parses the argument of a fault option. Throws a {@linkcode FaultOptionError}. */
export function parseFaultOption(kind: FaultOption, text: string, config: Config): TimedFault {
  const where = `--${kind} ${text}`;
  const sign = text.lastIndexOf("@");
  if (sign <= 0) {
    throw new FaultOptionError(
      `${where}: the time is missing. Use --${kind} ${FAULT_OPTIONS[kind]}`,
    );
  }
  const what = text.slice(0, sign);
  const [start = "", length] = text.slice(sign + 1).split("+");
  const at = milliseconds(where, start);
  const during = length === undefined ? null : milliseconds(where, length);
  const node = (name = what) => known(where, "node", name, config.nodes.map((each) => each.name));
  const group = (name: string) =>
    known(where, "group", name, config.groups.map((each) => each.name));
  const asked = (command: Extract<TimedFault, { fault: "command" }>["command"]): TimedFault => ({
    at,
    fault: "command",
    command,
  });
  switch (kind) {
    case "crash":
      return { at, fault: "kill", node: node(), down: during };
    case "power":
      return { at, fault: "power", node: node(), down: during };
    case "stop":
      return { at, fault: "shutdown", node: node(), down: during, reboot: false };
    case "restart":
      return { at, fault: "start", node: node() };
    case "cut":
      return { at, fault: "cut", routes: [checkRoutes(where, what, config)], for: during };
    case "heal":
      if (what === "all") return { at, fault: "heal", routes: [] };
      return { at, fault: "heal", routes: [checkRoutes(where, what, config)] };
    case "unplug":
      return { at, fault: "readings", node: node(), unplugged: true, for: during };
    case "pause":
      return { at, fault: "pause", node: node(), threads: "both", for: during };
    case "freeze":
      return { at, fault: "freeze", node: node(), for: needed(where, during) };
    case "fail-disk": {
      const slash = what.lastIndexOf("/");
      const name = node(slash < 0 ? what : what.slice(0, slash));
      const volumes = config.volumes.filter(({ replicas }) =>
        replicas.some((replica) => replica.node === name)
      ).map((volume) => volume.name);
      if (volumes.length === 0) throw new FaultOptionError(`${where}: ${name} has no replica`);
      const volume = slash < 0
        ? volumes[0]!
        : known(where, "volume", what.slice(slash + 1), volumes);
      return { at, fault: "diskError", node: name, volume, errno: EIO, for: during };
    }
    case "standby":
    case "unstandby":
      return asked({ type: "standby", node: node(), on: kind === "standby" });
    case "move": {
      const [name = "", to] = what.split(">");
      return asked({
        type: "move",
        group: group(name),
        ...(to !== undefined && { to: node(to) }),
      });
    }
    case "cleanup":
      return asked({ type: "cleanup", group: group(what) });
  }
}

function milliseconds(where: string, text: string): number {
  const parsed = parseDuration(text);
  if ("error" in parsed) throw new FaultOptionError(`${where}: ${parsed.error}`);
  return parsed.value;
}

function needed(where: string, during: Duration): number {
  if (during !== null) return during;
  throw new FaultOptionError(
    `${where}: the duration is missing. Use @TIME+TIME, for example @5s+3s`,
  );
}

function known(where: string, noun: string, name: string, names: readonly string[]): string {
  if (names.includes(name)) return name;
  const near = nearest(name, names);
  const hint = near !== undefined
    ? `Did you mean ${near}?`
    : `The configuration has: ${names.join(", ")}`;
  throw new FaultOptionError(`${where}: there is no ${noun} named ${name}. ${hint}`);
}

function checkRoutes(where: string, pattern: string, config: Config): string {
  const links = Math.max(...config.nodes.map((node) => node.links.length));
  const places: Topology = {
    nodes: config.nodes.map(({ name }) => name),
    links,
    paths: links + 1,
    replication: [links],
  };
  try {
    routesOf(pattern, places);
    return pattern;
  } catch (error) {
    if (error instanceof RouteError) throw new FaultOptionError(`${where}: ${error.message}`);
    throw error;
  }
}
