/**
 * Translates a `virtual_server` that a node uses to watch its own service. Pairs of MySQL servers
 * often list the node itself as the only real server. When its port stops answering, `notify_down`
 * stops or restarts keepalived, and so gives up the addresses. A required check of the port has the
 * same effect. The defaults are those of keepalived.conf(5).
 */

import { tomlString } from "../../base/quote.ts";
import { isLoopback, parseIp } from "../../config/values/address.ts";
import type { Draft } from "../result/draft.ts";
import { readProgram } from "../result/programs.ts";
import { type Settings, tomlDuration } from "../result/toml.ts";
import type { Item } from "../tree/item.ts";
import { takeDuration, takeInteger, truthOf } from "../tree/values.ts";
import type { Probe } from "./probes.ts";
import { MAX_COUNT } from "./processes.ts";
import { givesUpAddresses, namesProgram } from "./script_review.ts";
import { commandOf, userOf } from "./scripts.ts";
import type { Side } from "./sides.ts";
import { MIN_DURATION_MS } from "./tracking.ts";

const CHECKER = /_(CHECK|GET)$/;
const TRANSLATED_CHECKER = /^((TCP|SMTP|MISC)_CHECK|(HTTP|SSL)_GET)$/;

const ASSUMED = "the import could not read this script. Such a script usually gives up the " +
  "addresses, so the groups now require a check of the service. If the script only reports the " +
  "failure, give that check weight = 0";
const NOT_TRANSLATED = "this script gives up the addresses, but its test could not be imported " +
  "as a check of the node's own service. Add a required check to the groups, and remove the script";

/** The result for all nodes. */
export interface OwnServices {
  readonly probes: readonly Probe[];
  /** Whether any virtual server does more than that, and therefore still needs keepalived. */
  readonly isBalancing: boolean;
}

/** Finds the scripts of real servers that give up the addresses. */
export function readOwnServices(sides: readonly Side[], draft: Draft): OwnServices {
  const services = sides.flatMap((side) =>
    side.root.all("virtual_server").map((service) => {
      const servers = service.all("real_server");
      return { service, probes: servers.flatMap((it) => probesOf(it, side, sides, draft)) };
    })
  );
  const isBalancing = services.some(({ service, probes }) =>
    probes.length === 0 || forwardsPackets(service)
  );
  if (!isBalancing) { for (const { service } of services) dismissService(service); }
  return { probes: services.flatMap(({ probes }) => probes), isBalancing };
}

/** Whether a virtual server that lists its own node sends packets to another server or port. */
function forwardsPackets(service: Item): boolean {
  const [first, ...others] = service.all("real_server", "sorry_server");
  const port = service.args[1];
  const hasAddress = parseIp(service.value) !== undefined;
  return others.length > 0 || !hasAddress || (first!.args[1] ?? port) !== port;
}

function probesOf(server: Item, side: Side, sides: readonly Side[], draft: Draft): Probe[] {
  const service = server.parent!;
  const isOnly = service.all("real_server").length === 1;
  const checkers = server.children.filter(({ name }) => CHECKER.test(name));
  // The quorum of a virtual server is lost together with its only real server.
  const scripts = [...server.all("notify_down"), ...isOnly ? service.all("quorum_down") : []];
  return scripts.filter(namesProgram).flatMap((source) => {
    const program = readProgram(source.value, draft.surroundings);
    const isKnown = givesUpAddresses(program);
    const isAssumed = isOnly && program.unread.length > 0;
    if (checkers.length === 0 || !(isKnown || isAssumed)) return [];
    // One file alone does not show that each node lists a different server.
    const mayGuess = isOnly && (isKnown || sides.length > 1);
    if (!checkers.every(isTranslated) || !isOwn(server, side, mayGuess ? sides : [], draft)) {
      if (isKnown) source.requires(NOT_TRANSLATED);
      return [];
    }
    if (isKnown) source.differs("a required check of the service now gives up the addresses");
    else source.requires(ASSUMED);
    return checkers.flatMap((checker) => probeOf(checker, source, side));
  });
}

/**
 * Whether a real server is the node itself. A required check of another machine would stop the
 * group on all nodes when that machine fails.
 *
 * @param sides an unknown address is taken for the node's own if only one of these files lists it
 */
function isOwn(server: Item, side: Side, sides: readonly Side[], draft: Draft): boolean {
  const ip = parseIp(server.value);
  if (ip === undefined || server.value === server.parent!.value) return false;
  if (isLoopback(ip)) return true;
  const node = draft.hostAt(ip.text);
  if (node !== undefined) return node === side.node;
  const listsIt = ({ root }: Side) =>
    root.all("virtual_server").some((service) =>
      service.all("real_server").some(({ value }) => value === server.value)
    );
  if (sides.filter(listsIt).length !== 1) return false;
  side.node.addresses.add(ip.text);
  server.note(
    "check that this is an address of the node itself. If it belongs to another machine, " +
      "keepalived must remain as the load balancer",
  );
  return true;
}

/**
 * With `alpha` or `ha_suspend`, a service that ran only on the active node caused no script to run
 * on the others. A required check would keep these nodes from taking over.
 */
function isTranslated(checker: Item): boolean {
  const isOn = (item: Item | undefined) => item !== undefined && truthOf(item.value) !== false;
  if (isOn(inherited(checker, "alpha")) || isOn(inherited(checker, "ha_suspend"))) return false;
  if (checker.name === "MISC_CHECK") {
    return checker.all("misc_path").length > 0 && checker.all("misc_dynamic").length === 0;
  }
  return TRANSLATED_CHECKER.test(checker.name) && portOf(checker) !== undefined;
}

/** The setting of a checker, or else that of its real server or its virtual server. */
function inherited(checker: Item, ...names: string[]): Item | undefined {
  const levels = [checker, checker.parent!, checker.parent!.parent!];
  return levels.map((level) => level.all(...names).at(-1)).find(Boolean);
}

function portOf(checker: Item): string | undefined {
  const server = checker.parent!;
  const port = checker.all("connect_port").at(-1)?.value ?? server.args[1] ??
    server.parent!.args[1];
  return /^[1-9]\d*$/.test(port ?? "") ? port : undefined;
}

function probeOf(checker: Item, source: Item, side: Side): Probe[] {
  const common = { side, source, settings: timingOf(checker), weight: "required" } as const;
  if (checker.name === "MISC_CHECK") {
    const command = commandOf(checker.all("misc_path").at(-1)!);
    const user = userOf(checker.all("user").at(-1), 0) ?? userOf(side.user, 0);
    return command === undefined ? [] : [{ ...common, name: "service", command, user }];
  }
  const port = portOf(checker)!;
  if (checker.name !== "TCP_CHECK") {
    checker.requires(
      `the check port-${port} tests only that the port accepts connections; to test the answer ` +
        "as well, change the scheme of its url",
    );
  }
  const host = checker.all("connect_ip").at(-1)?.value ?? checker.parent!.value;
  const elsewhere = portTest("127.0.0.1", port);
  return [{ ...common, name: `port-${port}`, ...portTest(host, port), elsewhere }];
}

function portTest(host: string, port: string): Pick<Probe, "command" | "builtIn"> {
  const url = `tcp://${host.includes(":") ? `[${host}]` : host}:${port}`;
  const command = ["/bin/bash", "-c", ': <>"/dev/tcp/$0/$1"', host, port];
  return { command, builtIn: ["url", tomlString(url)] };
}

/** A check has only one interval. That of the retries determines how long an outage is tolerated. */
function timingOf(checker: Item): Settings {
  const isHttp = checker.name.endsWith("_GET");
  const isScript = checker.name === "MISC_CHECK";
  const time = (name: string, usual: number) => {
    const item = inherited(checker, name);
    return Math.max(MIN_DURATION_MS, item && takeDuration(item) || usual);
  };
  // Only the HTTP checkers know nb_get_retry, although many files have it in TCP_CHECK.
  const retry = inherited(checker, "retry", ...isHttp ? ["nb_get_retry"] : []);
  const usualRetries = isScript ? 0 : 1;
  const retries = retry === undefined ? usualRetries : takeInteger(retry);
  const loop = time("delay_loop", 60_000);
  const interval = retries > 0 ? time("delay_before_retry", isHttp ? 3000 : 1000) : loop;
  const timeout = isScript ? time("misc_timeout", loop) : time("connect_timeout", 5000);
  return [
    ["interval", tomlDuration(interval)],
    ["timeout", tomlDuration(timeout)],
    ...retries > 0 ? [["fall", String(Math.min(retries + 1, MAX_COUNT))] as const] : [],
  ];
}

function dismissService(service: Item): void {
  service.dismissAll("its only real server is the node itself, which a check now tests");
  if (forwardingOf(service.all("real_server")[0]!) === "NAT") {
    service.note(
      `check that the service listens on ${service.value} or on all addresses, because connections ` +
        "are no longer redirected to the node's own address",
    );
  }
  for (const item of service.descendants().filter(namesProgram)) {
    if (item.used === undefined) item.requires("this script is no longer run", "step");
  }
}

/** The method with which the kernel forwards packets to a real server. */
export function forwardingOf(server: Item): string {
  const methodOf = (section: Item) => section.all("lvs_method", "lb_kind").at(-1)?.value;
  return methodOf(server) ?? methodOf(server.parent!) ?? "NAT";
}
