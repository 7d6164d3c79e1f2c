/** Derives what the nodes compare from the configuration and the profiles. It performs no I/O. */
import { basename, resolve } from "node:path";
import { defaultsOfAgent } from "../../base/known_services.ts";
import { writtenName } from "../../config/constraints/instances.ts";
import type { Config, GroupConfig, ResourceConfig } from "../../config/types.ts";
import { isGenericProgram, isInterpreter } from "../process/generic_programs.ts";
import { type CopiedPlace, copiedPlace } from "./copied.ts";
import { type Observed, observedOf, type ProfileOf } from "./observed.ts";

/** Something that a service depends on, or that leads to such things. */
export interface Lead {
  /** `listed` is a path of the key `compare`. `packaged` is a file of which only the package counts. */
  readonly kind: "unit" | "program" | "packaged" | "path" | "listed" | "user" | "group" | "package";
  readonly name: string;
}

/** One group, or all instances of a group. */
export interface Subject {
  readonly group: string;
  readonly nodes: readonly string[];
  /** What the configuration names. It is empty if only a profile has something to compare. */
  readonly leads: readonly Lead[];
  /** What the profiles add. Another node may have an older profile, or none. */
  readonly observed: Observed;
  readonly except: readonly string[];
  /** Whether files move between the nodes. Otherwise the ids of accounts do not matter. */
  readonly hasStorage: boolean;
  /** The mounts of all groups. They are never accessed, because they may be frozen. */
  readonly mounts: readonly string[];
  readonly copied?: CopiedPlace;
}

const INSTALLED = /^\/(usr|s?bin|lib|opt|etc)\//;
const SETTINGS = /^(\/usr\/local)?\/etc\/.|^\/opt\/.*\.(conf|cfg|cnf|ini|toml|ya?ml|env)$/;

/** The groups that have several nodes and something to compare. */
export function subjectsOf(config: Config, profileOf: ProfileOf = () => undefined): Subject[] {
  const mounts = mountsOf(config);
  const written = Map.groupBy(config.groups, ({ name }) => writtenName(name));
  return [...written].flatMap(([group, instances]) => {
    const { resources, compare = [], compareExcept: except = [] } = instances[0]!;
    const nodes = instances.flatMap(({ candidates }) => candidates);
    const leads = [...compare.map(listedLead), ...resources.flatMap(leadsOf)];
    if (nodes.length < 2 || except.includes("*")) return [];
    const partners = partnersOf(instances[0]!, config);
    const observed = observedOf(instances, partners, profileOf);
    if ([leads, ...Object.values(observed)].every(({ length }) => length === 0)) return [];
    const hasStorage = [instances[0]!, ...partners].some(hasMount) ||
      compare.some((entry) => /^(user|group):/.test(entry));
    const copied = copiedPlace(config, instances[0]!);
    return [{ group, nodes, leads, observed, except, hasStorage, mounts, copied }];
  });
}

/** The directories on which any group mounts a file system. */
export function mountsOf({ groups }: Config): string[] {
  return [...new Set(groups.flatMap(({ resources }) => resources.flatMap(mountPoints)))];
}

/** The program of a command, unless it is an interpreter or a common tool. */
export function programLeads(name: string): Lead[] {
  const isInstalled = INSTALLED.test(name) || /^[\w.+-]+$/.test(name);
  return isInstalled && !isGenericProgram(name) ? [{ kind: "program", name }] : [];
}

/** The installed script that an interpreter runs. */
export function scriptLeads([program = "", script = ""]: readonly string[]): Lead[] {
  return isInterpreter(program) && INSTALLED.test(script) ? programLeads(script) : [];
}

/** The configuration files among arguments. Other paths may hold data, logs or process ids. */
export function pathLeads(words: readonly string[]): Lead[] {
  return words.flatMap((word) => word.split(/[\s=:,;"']+/))
    .filter((path) => SETTINGS.test(path) && /^[\w./@+-]+$/.test(path))
    .map((path) => ({ kind: "path", name: resolve(path) }));
}

/** An account whose id can differ between machines. */
export function accountLeads(kind: "user" | "group", name = ""): Lead[] {
  return /^(\d*|root)$/.test(name) ? [] : [{ kind, name }];
}

function listedLead(entry: string): Lead {
  if (entry.startsWith("/")) return { kind: "listed", name: entry };
  const [kind, name] = entry.split(":");
  return { kind: kind as Lead["kind"], name: name! };
}

function leadsOf(resource: ResourceConfig): Lead[] {
  switch (resource.kind) {
    case "systemd":
      return [{ kind: "unit", name: resource.unit }];
    case "lsb":
      return INSTALLED.test(resource.script) ? [{ kind: "packaged", name: resource.script }] : [];
    case "process":
    case "command": {
      const [program = "", ...args] = "start" in resource ? resource.start : resource.command;
      return [
        ...programLeads(program),
        ...pathLeads([...args, ...Object.values(resource.environment ?? {})]),
        ...accountLeads("user", resource.user),
      ];
    }
    case "ocf": {
      const values = { ...defaultsOfAgent(resource.agent), ...resource.parameters };
      return [
        ...["binary", "binfile", "binpath", "httpd", "pgctl"]
          .flatMap((key) => programLeads(values[key] ?? "")),
        ...pathLeads(Object.values(values)),
        ...accountLeads("user", values["pgdba"] ?? values["user"]),
      ];
    }
    default:
      return [];
  }
}

function mountPoints(resource: ResourceConfig): string[] {
  if (resource.kind === "mount") return [resource.path];
  if (resource.kind === "systemd" && resource.unit.endsWith(".mount")) {
    return [`/${basename(resource.unit, ".mount").replaceAll("-", "/").replaceAll("\\x2d", "-")}`];
  }
  const path = resource.kind === "ocf" && resource.agent === "Filesystem"
    ? resource.parameters["directory"]
    : resource.kind === "heartbeat" && resource.script === "Filesystem" && resource.args[1];
  return path ? [resolve("/", path)] : [];
}

function partnersOf(group: GroupConfig, { groups }: Config): GroupConfig[] {
  return groups.filter(({ name, togetherWith }) =>
    group.togetherWith?.includes(name) || togetherWith?.includes(group.name)
  );
}

function hasMount({ resources }: GroupConfig): boolean {
  return resources.some((each) => mountPoints(each).length > 0);
}
