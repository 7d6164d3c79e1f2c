/** The steps of a plan, and how they are shown. */
import { listed } from "../../base/format.ts";
import { isPreparationWork, type PreparationWork } from "./blueprint.ts";
import { describePreparation } from "./preparation_text.ts";
import type { ChosenBackup, Ownership, Pending } from "./facts.ts";

/** The steps that create a replica. */
export type DiskAction = "create-replica" | "format" | "unformat" | "adopt";

/** A change that one node makes on its own. */
export type HostWork =
  | PreparationWork
  | { readonly action: "install-program" | "install-unit" }
  | { readonly action: "upgrade-program"; readonly version: string }
  /** The adjacent steps that have `together` are carried out at the same time. */
  | { readonly action: "start-agent"; readonly together?: true }
  | { readonly action: "retire-agent" | "abandon" }
  /** With `volume`, only the units that use the originals of its copy. */
  | { readonly action: "gate-units"; readonly volume?: string }
  | { readonly action: "give-back" | "hand-over"; readonly service: string }
  | { readonly action: "forget-cluster"; readonly keepsFile: boolean }
  | {
    readonly action: "restore";
    readonly volume: string;
    readonly disk: string;
    readonly backup: ChosenBackup;
  }
  | { readonly action: "restart-agent"; readonly inPlace: boolean }
  | { readonly action: "create-mount-point"; readonly path: string; readonly like?: Ownership }
  | { readonly action: "take-over"; readonly service: string; readonly stops: boolean }
  | { readonly action: "create-store" | "grow"; readonly volume: string }
  | { readonly action: "copy-data"; readonly volume: string; readonly paths: readonly string[] }
  | { readonly action: "finish-copy"; readonly volume: string }
  | { readonly action: "drill"; readonly group: string }
  | { readonly action: "erase"; readonly volume: string; readonly disk: string }
  | {
    readonly action: DiskAction | "dissolve";
    readonly volume: string;
    readonly disk: string;
    /** The file system is to receive this many files from the origin before it becomes a replica. */
    readonly files?: number;
  };

/** What a step does. */
export type Work =
  | HostWork
  | { readonly action: "copy"; readonly files: readonly string[] }
  /** A group cannot move between agents with different configurations, so one `restarts`. */
  | {
    readonly action: "move";
    readonly group: string;
    readonly to: string;
    readonly restarts: boolean;
  }
  | { readonly action: "switch-over"; readonly group: string; readonly to: string }
  | { readonly action: "check-data"; readonly volumes: readonly string[] }
  | { readonly action: "await-resync"; readonly volumes: readonly string[] }
  | {
    readonly action: "confirm-failover";
    readonly group: string;
    readonly originals: readonly string[];
  }
  | { readonly action: "push" }
  | { readonly action: "verify" | "await-agent" };

/**
 * A `preparation` comes before the remaining work is recorded, because no service notices it. After a
 * `transition`, the cluster may no longer be in the state for which the plan was made.
 */
export const STEP_KINDS: Record<Work["action"], "preparation" | "transition" | "other"> = {
  "renumber-accounts": "preparation",
  "create-accounts": "preparation",
  "install-packages": "preparation",
  "copy-service-files": "preparation",
  "install-program": "preparation",
  "install-unit": "preparation",
  "create-mount-point": "preparation",
  "create-store": "preparation",
  "create-replica": "preparation",
  "format": "preparation",
  "unformat": "preparation",
  "adopt": "preparation",
  "restore": "preparation",
  "copy": "preparation",
  "copy-data": "preparation",
  "take-over": "transition",
  "finish-copy": "transition",
  "start-agent": "transition",
  "await-agent": "transition",
  "retire-agent": "transition",
  "move": "transition",
  "switch-over": "transition",
  "upgrade-program": "other",
  "check-data": "other",
  "await-resync": "other",
  "confirm-failover": "other",
  "drill": "other",
  "dissolve": "other",
  "erase": "other",
  "give-back": "other",
  "hand-over": "other",
  "forget-cluster": "other",
  "abandon": "other",
  "gate-units": "other",
  "restart-agent": "other",
  "grow": "other",
  "push": "other",
  "verify": "other",
};

/** The resources of a group that a step stops or may move. */
export interface Interruption {
  readonly group: string;
  readonly resources: readonly string[];
}

/** One line of a plan. `--json` prints these keys. */
export type Step = Work & {
  readonly node: string;
  readonly interrupts: readonly Interruption[];
  /** The purpose of the stage that it belongs to, if the run has several. */
  readonly stage?: string;
};

/** The test of a new group on its other nodes. */
export type DrillStep = Extract<Step, { action: "drill" }>;

/** The state of a group after a run. `--json` prints these keys. */
export interface Outlook {
  readonly group: string;
  readonly node: string | null;
  readonly failsOverTo: string | null;
  /** Why the group does not run, or cannot fail over. */
  readonly reason: string | null;
  /** The group has not served from `failsOverTo` with the resources that it will have. */
  readonly untested?: true;
  /** When it last served from that node, in ISO 8601 format. */
  readonly servedAt?: string;
  /** With `servedAt`: the group has no endpoint, so only its start was tested. */
  readonly onlyStarted?: true;
  /** With `servedAt`: what was tested, if the service has not answered on that node. */
  readonly onlyTested?: "start" | "connection";
  /** Why the failover might not work, as far as the run does not change the group. */
  readonly doubt?: string;
}

/** The result of the planner. It must not be carried out if it has obstacles. */
export interface Plan {
  readonly differences: readonly string[];
  readonly steps: readonly Step[];
  /** They follow the steps, when the run is complete and can no longer be undone. */
  readonly drills?: readonly DrillStep[];
  readonly notes: readonly string[];
  /** The warnings of `bascule check` that the run introduces. */
  readonly warnings?: readonly string[];
  /** The lines about missing protections, with which the first run of a cluster ends. */
  readonly advice?: readonly string[];
  readonly obstacles: readonly string[];
  readonly outlook: readonly Outlook[];
  readonly pending: Pending;
  /** The number under which the nodes record the configuration. */
  readonly revision: number;
  /** The steps complete the interrupted undo of a setup, instead of applying the configuration. */
  readonly isUndo?: true;
}

/** Divides steps into the sets that are carried out at the same time. */
export function batchesOf(steps: readonly Step[]): Step[][] {
  const batches: Step[][] = [];
  for (const step of steps) {
    const last = batches.at(-1);
    if (last !== undefined && "together" in last[0]! && "together" in step) last.push(step);
    else batches.push([step]);
  }
  return batches;
}

/** Whether a return to the previous revision leaves the effect of a step in place. */
export function isIrreversible({ action }: Work): boolean {
  return ["grow", "dissolve", "forget-cluster", "renumber-accounts"].includes(action);
}

const COPY_ACTIONS = ["copy-data", "finish-copy", "confirm-failover", "erase"] as const;
type CopyWork = Work & { readonly action: typeof COPY_ACTIONS[number] };
const isAboutCopy = (work: Work): work is CopyWork => COPY_ACTIONS.some((it) => it === work.action);

function describeCopyStep(step: CopyWork): string {
  switch (step.action) {
    case "copy-data":
      return `copy ${listed(step.paths)} to volume ${step.volume}, while the services run`;
    case "finish-copy":
      return `set the originals aside, and copy their last changes to volume ${step.volume}`;
    case "confirm-failover":
      return `wait for the first resync, and check the other nodes of group ${step.group}`;
    case "erase":
      return `erase the copy of volume ${step.volume} on ${step.disk}`;
  }
}

function describeGates(volume: string | undefined): string {
  const when = volume ? `without the data of volume ${volume}` : "on a passive node";
  return `install the start gates, which keep units from starting ${when}`;
}

/** Describes a step in the imperative. */
export function describeStep(step: Work): string {
  if (isPreparationWork(step)) return describePreparation(step);
  if (isAboutCopy(step)) return describeCopyStep(step);
  if (step.action !== "drill") return describeChange(step);
  return `move group ${step.group} to each of its other nodes and back, to test them`;
}

function describeChange(
  step: Exclude<Work, PreparationWork | CopyWork | { action: "drill" }>,
): string {
  switch (step.action) {
    case "install-program":
      return "install the bascule executable";
    case "install-unit":
      return "install the agent's service";
    case "create-mount-point":
      return `create the mount point ${step.path}`;
    case "create-store":
      return `create the snapshot store of volume ${step.volume}`;
    case "create-replica":
      return `create an empty replica of volume ${step.volume} on ${step.disk}`;
    case "format":
      return `format the new volume ${step.volume} on the blank disk ${step.disk}`;
    case "unformat":
      return `remove the unused file system of the new volume ${step.volume} from ${step.disk}`;
    case "move":
      return `move group ${step.group} to ${step.to}, which has the data of its new volume` +
        (step.restarts ? ", by restarting the agent" : "");
    case "adopt":
      return `keep the data on ${step.disk} as the new volume ${step.volume}`;
    case "copy":
      return `write ${listed(step.files)}`;
    case "take-over":
      if (!step.service.startsWith("systemd:")) {
        return `take ${step.service} from the operating system`;
      }
      return `${step.stops ? "stop and disable" : "disable"} ${step.service}`;
    case "give-back":
    case "hand-over":
      return step.service.startsWith("volume:")
        ? `put the original directories back, with everything written to ${step.service}`
        : `let the operating system run ${step.service}`;
    case "upgrade-program":
      return `replace the bascule executable by version ${step.version}`;
    case "restore":
      return `restore backup ${step.backup.id} of ${step.backup.time} to the blank disk ${step.disk} as volume ${step.volume}`;
    case "switch-over":
      return `move group ${step.group} to ${step.to}`;
    case "check-data":
      return `verify that this node has the newest data of ${listed(step.volumes)}`;
    case "await-resync":
      return `wait for the resync of ${listed(step.volumes)}`;
    case "dissolve":
      return `erase the metadata of volume ${step.volume}, and keep the data on ${step.disk}`;
    case "forget-cluster":
      return `set the cluster state${step.keepsFile ? "" : " and the configuration file"} aside`;
    case "abandon":
      return "forget the unfinished setup";
    case "gate-units":
      return describeGates(step.volume);
    case "start-agent":
      return "enable and start the agent";
    case "await-agent":
      return 'wait until you start "bascule run", because there is no systemd or OpenRC';
    case "restart-agent":
      return step.inPlace ? "restart the agent in place" : "stop and start the agent";
    case "retire-agent":
      return "stop and disable the agent";
    case "push":
      return "push the configuration";
    case "verify":
      return "verify that the cluster runs the configuration";
    case "grow":
      return `grow volume ${step.volume}, and its file system if it has a mount`;
  }
}

/** Describes the interruptions of a step, as in `web (systemd:nginx)`. */
export function describeInterruptions({ interrupts }: Step): string {
  return interrupts.map(({ group, resources }) => `${group} (${resources.join(", ")})`).join(", ");
}

/** The first of `steps` that does or interrupts something that the `approved` steps do not. */
export function unapproved(steps: readonly Step[], approved: readonly Step[]): Step | undefined {
  // An agent takes its whole groups with it, whichever resources they have by then.
  const services = ({ action, interrupts }: Step) =>
    interrupts.flatMap(({ group, resources }) =>
      action.endsWith("-agent") ? [group] : resources.map((id) => `${group} ${id}`)
    );
  const accepted = new Set(approved.flatMap(services));
  // A volume is formatted and grows on whichever node is active by then.
  const title = (step: Step) =>
    step.action === "grow"
      ? describeStep(step)
      : step.action === "format" || step.action === "unformat"
      ? `format ${step.volume}`
      : `${step.node} ${describeStep(step)}`;
  return steps.find((step) =>
    !approved.some((each) => title(each) === title(step)) ||
    services(step).some((each) => !accepted.has(each))
  );
}
