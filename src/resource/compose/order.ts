/** Decides in which order the containers of a project start and stop, and which have failed. */

import type { Service } from "./project.ts";

/** The state of one container. */
export interface Member {
  readonly id: string;
  readonly name: string;
  /** The name of the service, or an empty string for a container created by `compose run`. */
  readonly service: string;
  /**
   * `running`, `down`, `lost`, or another word of the engine, such as `paused`. A container is lost
   * if the engine lists it as running although it has no process on this machine.
   */
  readonly status: string;
  readonly exitCode: number;
  /** `starting`, `healthy` or `unhealthy`. Empty without a health check. */
  readonly health: string;
}

/** The number of attempts to start a container during this start, and the time of the last one. */
export interface Attempts {
  readonly count: number;
  readonly at: number;
}

/** The next step in starting a project. The start is complete when `pending` is empty. */
export interface Step<T> {
  readonly start: readonly T[];
  readonly pending: readonly T[];
  readonly failed?: T | undefined;
  /** The failed containers of optional services, without which the start continues. */
  readonly skipped: readonly T[];
}

/**
 * Many stacks rely on their restart policy: a container exits until its database is up. During a
 * start, the cluster therefore restarts such a container at this interval. Without a health check,
 * it counts as started when it has stayed up. Times are milliseconds.
 */
const RETRY = { attempts: 30, interval: 1_000, staysUp: 2_000 } as const;

/**
 * The next step of a start. `attempts` has an entry for the id of each container started so far. Until
 * `recoveryEnd`, an unhealthy container may still become healthy.
 */
export function nextStep<T extends Member>(
  services: readonly Service[],
  containers: readonly T[],
  attempts: ReadonlyMap<string, Attempts>,
  now: number,
  recoveryEnd = -Infinity,
): Step<T> {
  const all = services.flatMap((service) =>
    containers.filter((each) => each.service === service.name).map((container) => {
      const mayRecover = container.health === "unhealthy" && now < recoveryEnd;
      const state = mayRecover ? { ...container, health: "starting" } : container;
      const phase = phaseOf(service, state, attempts.get(container.id), now);
      return { service, container, phase };
    })
  );
  // A project of which nothing keeps running has failed, even if all its services are optional.
  const hasRest = all.some(({ service, phase }) => !service.isOneShot && phase !== "failed");
  const skipped = all.filter(({ service, phase }) =>
    hasRest && service.isOptional && phase === "failed"
  );
  const rest = all.filter((each) => !skipped.includes(each));
  const isMet = ([name, condition]: [string, string]) =>
    rest.filter(({ service }) => service.name === name).every(({ container, phase }) =>
      phase === "ready" || condition === "service_started" && container.status === "running"
    );
  const due = all.filter(({ service, phase }) =>
    phase === "due" && Object.entries(service.needs).every(isMet)
  );
  return {
    start: due.map(({ container }) => container),
    pending: rest.filter(({ phase }) => phase !== "ready").map(({ container }) => container),
    failed: rest.find(({ phase }) => phase === "failed")?.container,
    skipped: skipped.map(({ container }) => container),
  };
}

function phaseOf(
  { isOneShot, restarts }: Service,
  { status, health, exitCode }: Member,
  attempts: Attempts | undefined,
  now: number,
): "due" | "waiting" | "ready" | "failed" {
  if (attempts === undefined) return "due";
  const age = now - attempts.at;
  if (status === "down") {
    if (isOneShot && exitCode === 0) return "ready";
    if (!restarts || attempts.count >= RETRY.attempts) return "failed";
    return age < RETRY.interval ? "waiting" : "due";
  }
  // The engine learns of an exit after the kernel does.
  if (status !== "running" || isOneShot || health === "starting") return "waiting";
  if (health === "unhealthy") return "failed";
  return health === "" && restarts && age < RETRY.staysUp ? "waiting" : "ready";
}

/** Whether a started container has completed or is healthy, as its service requires. */
export function hasSucceeded(service: Service, container: Member): boolean {
  return phaseOf(service, container, { count: 1, at: 0 }, Infinity) === "ready";
}

/** Describes the state of a container. */
export function describe({ name, status, health, exitCode }: Member): string {
  if (status === "down") return `container ${name} has exited with code ${exitCode}`;
  if (status === "lost") return `container ${name} has no process on this node`;
  return `container ${name} is ${status === "running" && health || status}`;
}

/** Groups containers so that each stops before those that it depends on. */
export function stopOrder<T extends Member>(
  services: readonly Service[],
  containers: readonly T[],
): T[][] {
  const isKnown = (each: T) => services.some(({ name }) => name === each.service);
  const waves = [containers.filter((each) => !isKnown(each))];
  for (let left = services; left.length > 0;) {
    const free = left.filter(({ name }) => !left.some(({ needs }) => Object.hasOwn(needs, name)));
    const wave = free.length > 0 ? free : left;
    waves.push(containers.filter((each) => wave.some(({ name }) => name === each.service)));
    left = left.filter((each) => !wave.includes(each));
  }
  return waves.filter((wave) => wave.length > 0);
}
