/** Reads `[checks.NAME]`, and the `checks` of a group. */
import type { CheckUse, DeclaredCheck } from "../check_types.ts";
import { interfaces } from "./interfaces.ts";
import type { Problems } from "../syntax/problem.ts";
import {
  array,
  boolean,
  choice,
  duration,
  fail,
  integer,
  placed,
  type Reader,
  readTable,
  table,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import { didYouMean } from "../syntax/suggest.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type { GroupConfig } from "../types.ts";
import { checkPlainName } from "../values/names.ts";
import { argv, userName } from "../values/program.ts";
import type { NodeSet } from "../sections/nodes.ts";
import { instanceName, isInstance, writtenName } from "../constraints/instances.ts";
import { perNode } from "./per_node.ts";
import type { EndpointConfig } from "../endpoint_types.ts";
import { checkUrl } from "./check_url.ts";

/** All declared checks by name. A check that has errors is undefined. */
export type CheckSet = ReadonlyMap<string, DeclaredCheck | undefined>;

const DEFAULTS = { commandInterval: 2000, stateInterval: 250, timeout: 5000 } as const;
/** The results share a map of at most 1024 entries in the heartbeat with the ping targets. */
const MAX_CHECKS = 256;

/** Reads all checks. */
export function readChecks(
  checks: TomlTable | undefined,
  nodes: NodeSet,
  problems: Problems,
): CheckSet {
  if (checks !== undefined && checks.entries.size > MAX_CHECKS) {
    problems.error(checks.at, `there are more than ${MAX_CHECKS} checks; combine some of them`);
  }
  // The order in the file has no effect, so it must not change the hash.
  const entries = [...checks?.entries ?? []].sort(([a], [b]) => a < b ? -1 : 1);
  return new Map(entries.map(([name, entry]) => {
    checkPlainName(name, entry.at, problems);
    const body = table(entry.value, problems);
    return [name, body && readTable(body, problems, (reader) => readCheck(name, reader, nodes))];
  }));
}

function readCheck(name: string, reader: TableReader, nodes: NodeSet): DeclaredCheck | undefined {
  const interval = reader.optional("interval", duration(100))?.value;
  const expect = reader.optional("expect", choice(["all", "one", "some"]))?.value ?? "all";
  const base = {
    name,
    rise: reader.optional("rise", integer(1, 100))?.value ?? 1,
    fall: reader.optional("fall", integer(1, 100))?.value ?? 1,
    invert: reader.optional("invert", boolean)?.value ?? false,
    ...(expect !== "all" && { expect }),
  };
  reader.refused(
    "weight",
    `each group sets its own weight; write checks = [{ name = "${name}", weight = 10 }] in the group`,
  );
  const device = reader.optional("interface", interfaces(nodes));
  const instance = reader.optional("instance", text);
  const kind = ["interface", "instance"].find((key) => reader.has(key));
  if (kind !== undefined) {
    for (
      const key of ["command", "url", "timeout", "user", "instance"].filter((each) => each !== kind)
    ) {
      reader.refused(
        key,
        `this does not apply to a check of an ${kind}; remove this key or ${kind}`,
      );
    }
    const subject = device ? { interface: device.value } : instance && { instance: instance.value };
    return subject && { ...base, interval: interval ?? DEFAULTS.stateInterval, ...subject };
  }
  const timeout = reader.optional("timeout", duration(100))?.value ?? DEFAULTS.timeout;
  const timed = { ...base, interval: interval ?? DEFAULTS.commandInterval, timeout };
  const url = reader.optional("url", urlOrUrls(nodes));
  if (reader.has("url")) {
    for (const key of ["command", "user"]) {
      reader.refused(key, "this does not apply to a check of a URL; remove this key or url");
    }
    return url && { ...timed, ...url.value };
  }
  const command = reader.required(
    "command",
    perNode(absoluteCommand, nodes),
    '["/path/to/program"], or interface = "eth0"',
  );
  const user = reader.optional("user", userName);
  return command && {
    ...timed,
    ...(command.value instanceof Array ? { command: command.value } : { commands: command.value }),
    ...(user && { user: user.value }),
  };
}

function urlOrUrls(
  nodes: NodeSet,
): Reader<{ url: EndpointConfig } | { urls: Readonly<Record<string, EndpointConfig>> }> {
  return (value, problems) => {
    const read = perNode(checkUrl, nodes)(value, problems);
    if (read === undefined) return undefined;
    return value.kind === "table"
      ? { urls: read as Record<string, EndpointConfig> }
      : { url: read as EndpointConfig };
  };
}

const absoluteCommand: Reader<readonly string[]> = (value, problems) => {
  const words = argv(value, problems);
  if (words?.[0] === undefined || words[0].startsWith("/")) return words;
  return fail(value, "the program is not an absolute path; start it with /", problems);
};

const checkUse: Reader<CheckUse> = (value, problems) => {
  if (value.kind === "string") return { name: value.value };
  if (value.kind !== "table") {
    return fail(
      value,
      'this is not a check; write "NAME" or { name = "NAME", weight = 10 }',
      problems,
    );
  }
  return readTable(value, problems, (reader) => {
    const name = reader.required("name", text, '"haproxy"');
    const weight = reader.optional("weight", integer(0, 1000));
    return name && { name: name.value, ...(weight && { weight: weight.value }) };
  });
};

/** Reads the key `checks` of a group that can run on `candidates`. */
export function readGroupChecks(
  reader: TableReader,
  candidates: readonly string[],
  checks: CheckSet,
  problems: Problems,
): CheckUse[] {
  const uses = reader.optional("checks", array(placed(checkUse), 0, "checks"))?.value ?? [];
  const seen = new Set<string>();
  for (const { value: { name }, at } of uses) {
    if (!checks.has(name)) {
      const hint = didYouMean(name, [...checks.keys()]) || "; define it in a [checks.NAME] table";
      problems.error(at, `there is no check ${JSON.stringify(name)}${hint}`);
    } else if (seen.has(name)) problems.error(at, `${name} is listed twice; remove one`);
    seen.add(name);
    const check = checks.get(name);
    const [key, example, byNode] = check && "commands" in check
      ? ["command", '["/path/to/program"]', check.commands]
      : check && "urls" in check
      ? ["url", '"http://127.0.0.1/"', check.urls]
      : ["interface", '"eth0"', check && "interface" in check && check.interface];
    if (typeof byNode !== "object") continue;
    for (const node of candidates.filter((each) => !Object.hasOwn(byNode, each))) {
      problems.error(
        at,
        `check ${name} has no ${key} on ${node}, which can run the group; add "${node}" = ${example}`,
      );
    }
  }
  return uses.map(({ value }) => {
    const expect = checks.get(value.name)?.expect;
    return expect === undefined ? value : { ...value, expect };
  });
}

/** Reports the checks that never run, and those that test an instance that can never be running. */
export function reviewChecks(
  checks: TomlTable | undefined,
  declared: CheckSet,
  groups: readonly GroupConfig[],
  problems: Problems,
): void {
  // A group that has errors may be missing from the list.
  if (problems.failed) return;
  const circular = groups.map((each) => awaitedBy(each, declared, groups).get(each));
  const used = new Set(groups.flatMap(({ checks = [] }) => checks.map(({ name }) => name)));
  for (const [name, { at, value }] of checks?.entries ?? []) {
    const tested = value.kind === "table" ? value.entries.get("instance")?.value : undefined;
    if (tested?.kind === "string") {
      const group = groups.find((each) =>
        isInstance(each.name) && writtenName(each.name) === tested.value
      );
      if (group === undefined) {
        problems.error(
          tested.at,
          `there is no group ${
            JSON.stringify(tested.value)
          } with everywhere = true; specify such a group`,
        );
      } else if (group.checks?.some((use) => use.name === name)) {
        problems.error(
          tested.at,
          `${tested.value} would wait for itself; remove ${name} from its checks`,
        );
      } else if (circular.includes(name)) {
        problems.error(
          tested.at,
          `${tested.value} and a group that requires this check would wait for each other, so ` +
            "neither could start; remove the check from that group",
        );
      }
    }
    const hazard = hazardOf(declared.get(name)!, groups);
    if (hazard !== null) problems.error(at, hazard);
    for (const group of groupsBlindTo(declared.get(name)!, groups)) {
      problems.warning(
        at,
        "this check cannot tell a replica from a service that is down, so the loss of the replica " +
          `would not be reported; add a check to ${group.name} that passes in every role`,
      );
    }
    if (used.has(name)) continue;
    problems.warning(
      at,
      `no group lists this check, so it never runs; add checks = ["${name}"] to a group`,
    );
  }
}

/** The groups whose only check tests a role. Only HTTP distinguishes a refusal from a failure. */
function groupsBlindTo(check: DeclaredCheck, groups: readonly GroupConfig[]): GroupConfig[] {
  if (check.expect !== "one" || urlsOf(check).some(({ url }) => url.startsWith("http"))) return [];
  return groups.filter(({ checks }) => checks?.every(({ name }) => name === check.name));
}

function urlsOf(check: DeclaredCheck): EndpointConfig[] {
  return "url" in check ? [check.url] : "urls" in check ? Object.values(check.urls) : [];
}

/** Describes how a check would mislead a group that uses it, or returns null. */
function hazardOf(check: DeclaredCheck, groups: readonly GroupConfig[]): string | null {
  const urls = urlsOf(check);
  for (const { name, checks, failback, resources } of groups) {
    const use = checks?.find((each) => each.name === check.name && each.weight !== 0);
    if (use === undefined) continue;
    if (
      resources.some((it) => it.kind === "ip" && urls.some((url) => url.address === it.address))
    ) {
      return `the URL has the virtual IP address of ${name}, so it does not test the node; write ` +
        "127.0.0.1, or the address of each node";
    }
    if (check.expect === "one" && failback !== "never" && !isInstance(name)) {
      return `${name} would fail back to an outdated primary that passes this check; remove ` +
        "failback from that group";
    }
    if (check.expect !== undefined && use.weight === undefined && isInstance(name)) {
      return `${writtenName(name)} should run on every node, but this check should not pass on ` +
        "every node; remove everywhere or expect";
    }
  }
  return null;
}

/** The instances that an instance requires, directly or not, each with a check that tests it. */
function awaitedBy(
  { name: own, checks = [], candidates: [node = ""] }: GroupConfig,
  declared: CheckSet,
  groups: readonly GroupConfig[],
  found = new Map<GroupConfig, string>(),
): Map<GroupConfig, string> {
  for (const { name, weight } of isInstance(own) ? checks : []) {
    const check = declared.get(name);
    if (weight !== undefined || !check || !("instance" in check) || check.invert) continue;
    const tested = groups.find((each) => each.name === instanceName(check.instance, node));
    if (tested && !found.has(tested)) awaitedBy(tested, declared, groups, found.set(tested, name));
  }
  return found;
}
