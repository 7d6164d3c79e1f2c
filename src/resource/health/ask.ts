/** Runs the `health` test of a resource once. */
import { errorMessage } from "../../base/errors.ts";
import type { HealthConfig } from "../../config/endpoint_types.ts";
import type { CommandResource, ResourceConfig } from "../../config/types.ts";
import { isLinkLocal, parseIp } from "../../config/values/address.ts";
import { waitAtMost, withTimeout } from "../../os/process/timers.ts";
import { runCommand } from "../process/child.ts";
import { addressesOf } from "../resource_addresses.ts";
import { ClientWatch } from "./client_watch.ts";
import type { Outcome } from "./tally.ts";
import { availableValues, whyMissing } from "../value_files.ts";

/** The milliseconds for which a command that has been killed may take to exit. */
const KILL_TIME = 1000;

/** The commands that are running. One that waits for a disk cannot be killed, and is not started twice. */
const RUNNING = new WeakSet<readonly string[]>();

/** A test, and what it needs to know about its resource and its group. */
export interface Question {
  readonly test: HealthConfig;
  readonly resource: ResourceConfig;
  readonly group: readonly ResourceConfig[];
  readonly environment: Readonly<Record<string, string>>;
}

/** The most milliseconds that {@linkcode askService} takes. */
export function askingTime({ monitorTimeout }: ResourceConfig): number {
  // A request has the timeout once for its connection, and once for the response.
  return 2 * monitorTimeout + KILL_TIME;
}

/** Never rejects. */
export async function askService(question: Question, signal: AbortSignal): Promise<Outcome> {
  const { test, resource: { monitorTimeout: timeout }, group } = question;
  if ("command" in test) return await run(test.command, question, signal);
  const { requestEndpoint } = await import("./request.ts");
  const virtual = group.flatMap(addressesOf).map(({ address }) => address);
  const { url, port, address = firstUsable(virtual) } = test;
  using clients = new ClientWatch({ address, port }, timeout);
  let [isAlive, servesOthers] = [false, false];
  const reason = await requestEndpoint({ url, address, port }, signal, {
    timeout,
    alive: () => isAlive = true,
    silent: async (ownPort) => void (servesOthers = await clients.hasServed(ownPort, virtual)),
  });
  if (reason === null) return { type: "passed" };
  if (servesOthers) return { type: "excused", reason: `${reason}, but it serves other clients` };
  return { type: isAlive ? "excused" : "failed", reason };
}

function firstUsable(virtual: readonly string[]): string {
  return virtual.find((address) => {
    const ip = parseIp(address);
    return ip && !isLinkLocal(ip);
  }) ?? "127.0.0.1";
}

async function run(
  command: readonly string[],
  { resource, environment }: Question,
  signal: AbortSignal,
): Promise<Outcome> {
  const { monitorTimeout: timeout } = resource;
  const setting: Partial<CommandResource> = resource.kind === "command" ? resource : {};
  const { user, directory, environment: own, environmentFiles } = setting;
  const missing = await whyMissing(environmentFiles);
  if (missing !== null) return { type: "excused", reason: missing };
  const options = {
    command,
    environment: { ...environment, ...own, ...await availableValues(environmentFiles, signal) },
    ...(user !== undefined && { user }),
    ...(directory !== undefined && { directory }),
    onLine: () => {},
  };
  const late = {
    type: "failed",
    reason: `${command[0]} did not finish within ${timeout / 1000} s`,
  } as const;
  if (RUNNING.has(command)) return late;
  RUNNING.add(command);
  const attempt = withTimeout(timeout, async (limit): Promise<Outcome> => {
    try {
      const { code, text } = await runCommand(options, limit);
      if (limit.aborted) return late;
      return code === 0 ? { type: "passed" } : { type: "failed", reason: text };
    } catch (error) {
      // A command that is missing, or cannot be started, shows nothing about the service.
      return limit.aborted ? late : { type: "excused", reason: errorMessage(error) };
    }
  }, signal).finally(() => RUNNING.delete(command));
  return await waitAtMost(timeout + KILL_TIME, attempt) ?? late;
}
