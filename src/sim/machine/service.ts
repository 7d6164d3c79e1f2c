/**
 * A simulated service or address. It takes time to start and stop, and it can fail, hang, report a
 * false status or crash.
 */

import { IDLE_STOP_TIME } from "../../resource/runner/hang.ts";
import type { Action } from "../../resource/runner/runner_types.ts";
import type { Host } from "./host.ts";
import type { Abort, Result, SimulatedResource } from "./simulated_resource.ts";

/** The current fault rates of a machine's services. */
export interface ServiceFaults {
  /** Probability that a start, stop or monitor fails. */
  fails: number;
  /** The probability that an operation hangs until it is aborted. */
  hangs: number;
  /** The probability that an operation reports success without doing or checking anything. */
  lies: number;
}

/**
 * A broken service cannot `start`, or will `exit` soon after each start. A `dependent` one fails only while
 * the first group of the configuration is down.
 */
export type Breakage = "start" | "exit" | "dependent";

/** The parts of the simulated machine that a service uses. */
export interface ServiceHost extends Host {
  readonly ailment: ServiceFaults;
  /** How the services of a group fail on this machine at present, if they do. */
  breakageOf(group: string): Breakage | undefined;
}

/** One simulated service or address. */
export class Service implements SimulatedResource {
  readonly #machine: ServiceHost;
  readonly #group: string;
  readonly #id: string;
  readonly #isAddress: boolean;
  readonly #died: (reason: string) => void;
  #up = false;
  #suspended = false;

  constructor(
    machine: ServiceHost,
    group: string,
    { id, kind }: { readonly id: string; readonly kind: string },
    died: (reason: string) => void,
  ) {
    this.#machine = machine;
    this.#group = group;
    this.#id = id;
    this.#isAddress = kind === "ip";
    this.#died = died;
  }

  /** Whether the service is running and not suspended. */
  get answers(): boolean {
    return this.#up && !this.#suspended;
  }

  /** Marks the service as running, because the previous agent left it running. */
  adopt(): void {
    this.#up = true;
  }

  /** Called when the lease has expired. */
  suspend(): void {
    this.#suspended = true;
  }

  /** Called when the lease has been renewed. */
  resume(): void {
    this.#suspended = false;
  }

  /** Simulates a crash of the service. */
  die(): void {
    if (!this.#up) return;
    this.#up = false;
    this.#died("it exited unexpectedly");
  }

  /** Lets the service exit if its group is broken on this machine. */
  sicken(): void {
    if (this.#breakage !== undefined) this.die();
  }

  get #breakage(): Breakage | undefined {
    return this.#machine.breakageOf(this.#group);
  }

  run(action: Action, finish: (result: Result) => void, idle?: () => void): Abort {
    const { world, ailment } = this.#machine;
    const { random } = world;
    let over = false;
    const end = (result: Result) => {
      if (over) return;
      over = true;
      finish(result);
    };
    const hangs = action !== "forcedStop" && random.is(ailment.hangs);
    // The agent manages addresses itself, so no script can report a false result for them.
    const lies = !this.#isAddress && action !== "forcedStop" && random.is(ailment.lies);
    const fails = action !== "forcedStop" && random.is(ailment.fails);
    if (action === "start") this.#suspended = false;
    if (!hangs) {
      const { slowStart, slowStop, deadtime } = world.options;
      const deadtimes = action === "start" ? slowStart : action === "stop" ? slowStop : 0;
      const slow = this.#isAddress ? 0 : deadtimes * deadtime;
      this.#later(random.between(1, 30 + slow), () => {
        if (over) return;
        if (lies) return end({});
        if (action === "start" && this.#breakage !== undefined) {
          if (this.#breakage !== "exit") return end({ failure: `${this.#id} is broken` });
          this.#later(random.between(50, 500), () => this.sicken());
        }
        if (action === "monitor" && this.#breakage === "dependent") this.#up = false;
        if (action === "start") this.#up = !fails || random.is(0.5);
        else if (action !== "monitor" && (!fails || random.is(0.5))) this.#up = false;
        if (fails) end({ failure: `${this.#id} refuses to ${action}` });
        else if (action === "monitor" && !this.#up) end({ failure: `${this.#id} is not running` });
        else end({});
      });
    } else if (action === "start") {
      this.#later(random.between(1, 30), () => {
        if (!over) this.#up = random.is(0.5);
      });
    } else if (idle !== undefined) {
      // A stop that is only slow is working. This report may also arrive after the stop has ended.
      this.#later(IDLE_STOP_TIME, idle);
    }
    const hang = hangs && action === "monitor" && { hang: "restart" } as const;
    return (reason) => this.#later(random.between(1, 20), () => end({ failure: reason, ...hang }));
  }

  #later(delay: number, action: () => void): void {
    const { agent, world } = this.#machine;
    world.schedule.after(delay, () => {
      if (this.#machine.agent === agent) this.#machine.onMain(action);
    });
  }
}
