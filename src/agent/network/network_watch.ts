/**
 * Tells the core whether clients can reach this node: by the ping targets, and by the carrier of
 * the interfaces that the virtual IP addresses use.
 *
 * A node that has lost its network must let its peer fence first. The ordinary ping interval is
 * too long to detect the loss before deadtime, so the checks are faster while the peer is late.
 *
 * The named checks, the polls of upsd and the updates of NetworkManager's setting start and end
 * together with these checks.
 */
import {
  isAdoptable,
  isServing,
  isStarting,
  knownGroup,
  type ReadonlyState,
} from "../../cluster/queries.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import { interfaceOf } from "../../resource/kinds/ip.ts";
import { UpsWatch } from "../power/ups_watch.ts";
import { Pinger } from "./pinger.ts";
import { CarrierSetting } from "./carrier_setting.ts";
import { Checker } from "./checker.ts";
import { checksOn, ratingOf, type Results } from "../../config/constraints/check_results.ts";
import { InterfaceWatch } from "./interface_watch.ts";
import { boottimeMs } from "../../os/clock.ts";
import { every } from "../../os/process/periodic.ts";

/** The parts of the agent that network monitoring uses. */
export interface NetworkPorts {
  /** The name of this node. */
  readonly node: string;
  /** A `reach`, `interfaces`, `carrier` or `ups` event for the core. */
  event(event: ClusterEvent): void;
  /** For the log and the event journal. */
  note(level: LogEvent["level"], rule: LogEvent["rule"], text: string): void;
}

/** The ping targets, the carrier and the UPSes of this node. */
export class NetworkWatch {
  readonly #ports: NetworkPorts;
  readonly #pinger: Pinger;
  readonly #checker: Checker;
  readonly #upses: UpsWatch;
  readonly #interfaces: InterfaceWatch;
  readonly #carrierSetting: CarrierSetting;
  /** With a long `keepalive`, the steps of the core are too rare for the polls. */
  readonly #endPolls = every(1000, () => this.#pollInterfaces());
  #state: ReadonlyState | null = null;
  #carrierCheckedAt = -Infinity;

  /** Checks nothing before `follow`. */
  constructor(ports: NetworkPorts) {
    this.#ports = ports;
    this.#interfaces = new InterfaceWatch(ports.node);
    this.#carrierSetting = new CarrierSetting(ports.node, (...event) => ports.note(...event));
    this.#upses = new UpsWatch(
      ports.node,
      (id, report) => ports.event({ type: "ups", id, report }),
    );
    const latest: Record<"pings" | "checks", Results> = { pings: {}, checks: {} };
    const report = (kind: keyof typeof latest) => (results: Results) => {
      latest[kind] = results;
      ports.event({ type: "reach", targets: { ...latest.pings, ...latest.checks } });
    };
    this.#checker = new Checker(ports.node, {
      results: report("checks"),
      runs: (name) => {
        const group = this.#state?.groups.get(name);
        const isOpen = this.#state === null || group && (isAdoptable(group) || isStarting(group));
        return isOpen ? null : group?.phase === "running" && group.pendingStopReason === null;
      },
      expects: (name) => this.#state !== null && isExpected(this.#state, name),
      isReliedOn: (check) =>
        [...this.#state?.groups.values() ?? []].some((group) =>
          (isServing(group) || isAdoptable(group)) &&
          group.config.checks?.some(({ name, weight }) => name === check && weight !== 0)
        ),
      changed: (name, passes, detail, isRole) => {
        if (isRole) {
          const result = passes ? "passes" : "does not pass";
          ports.note("info", "check-role", `Check ${name} ${result} on ${ports.node}: ${detail}`);
        } else if (passes) {
          ports.note("info", "check-up", `Check ${name} passes on ${ports.node} again`);
        } else {ports.note(
            "warning",
            "check-down",
            `Check ${name} fails on ${ports.node}: ${detail}`,
          );}
      },
    });
    this.#pinger = new Pinger({
      reach: report("pings"),
      unable: (family, reason) => {
        const text =
          `${ports.node} ignores its IPv${family} ping targets because it cannot ping them: ` +
          `${reason}. Run the agent as root, or add its group to net.ipv4.ping_group_range`;
        ports.note("error", "ping-unable", text);
      },
    });
  }

  /** Uses the ping targets, the checks and the UPSes of this configuration from now on. */
  follow(config: Config): void {
    this.#pinger.follow(config);
    this.#interfaces.follow(config);
    this.#carrierSetting.follow(config);
    this.#checker.follow(checksOn(config, this.#ports.node));
    this.#upses.follow(config.power);
  }

  /** Called after each step of the core. */
  observe(state: ReadonlyState): void {
    const { config, membership, timing, now, self, fencing, quorumSince } = state;
    this.#state = state;
    this.#pollInterfaces();
    if (config.cluster.quorum !== "fencing") return;
    const isLate = [...membership.peers.values()].some(({ liveness }) => liveness === "late");
    this.#pinger.hurry(isLate ? timing.deadtime - timing.warntime : Infinity);
    const mayFence = isLate || quorumSince === null;
    if (!mayFence || now - this.#carrierCheckedAt < timing.keepalive) return;
    this.#carrierCheckedAt = now;
    const present = hasCarrier(config, self.node) &&
      state.network.interfaces.every((each) => each.hasCarrier);
    if (present !== fencing.hasCarrier) this.#ports.event({ type: "carrier", present });
  }

  /** Ends all checks. */
  close(): void {
    this.#pinger.close();
    this.#interfaces.close();
    this.#carrierSetting.close();
    this.#checker.close();
    this.#upses.close();
    this.#endPolls();
  }

  #pollInterfaces(): void {
    const interfaces = this.#state && this.#interfaces.poll(boottimeMs());
    if (interfaces !== null) this.#ports.event({ type: "interfaces", interfaces });
  }
}

function hasCarrier({ groups }: Config, node: string): boolean {
  const own = groups.filter(({ candidates }) => candidates.includes(node));
  return own.flatMap(({ resources }) => resources).every((resource) => {
    if (resource.kind !== "ip") return true;
    try {
      const { running, loopback } = interfaceOf(resource, node);
      return running || loopback;
    } catch {
      // The interface is gone, or has lost its own address together with the carrier.
      return false;
    }
  });
}

/** Whether an instance of this node is idle although it is not stopped, banned or ineligible. */
function isExpected(state: ReadonlyState, name: string): boolean {
  const group = state.groups.get(name);
  return group?.phase === "idle" && group.failures.ban === null &&
    !knownGroup(state, group)?.stopped &&
    ratingOf(group.config, state.reach).failed === undefined;
}
