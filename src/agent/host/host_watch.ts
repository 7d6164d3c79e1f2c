/**
 * Inspects the agent's machine in the background. The cheap checks run in frequent *rounds*, and those
 * of `bascule check --host` once in an interval. The evaluations of the health drive both, so they need
 * no timer and nothing runs while the agent starts.
 *
 * @module
 */
import { statePath } from "../../base/state_entries.ts";
import { readStateInBackground } from "../../os/disk/read_state.ts";
import { isDemoMachine } from "../../os/demo_machine.ts";
import { errorMessage } from "../../base/errors.ts";
import { isBind } from "../../config/groups/bind_mounts.ts";
import { isConfined } from "../../config/secrets/witness_account.ts";
import { nodeOfHost } from "../../config/selection.ts";
import { parseDuration } from "../../config/syntax/units.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";
import { mountTable } from "../../os/disk/mount_table.ts";
import { cgroupNameOf } from "../../os/process/cgroup.ts";
import { isInContainer } from "../../os/process/container.ts";
import { runningMs } from "../../os/process/running_time.ts";
import type { Finding } from "../../protocol/config_hints.ts";
import type { StartConfig } from "../../revisions/running_config.ts";
import { digestOf } from "../../status/notify/ledger.ts";
import type { StatusDocument } from "../../status/types.ts";
import { AgentError } from "../agent_error.ts";
import type { FileState } from "../config_file.ts";
import { ownOpenRcService } from "../openrc.ts";
import { ConflictWatch, otherHolders } from "./conflict_watch.ts";
import { findingsShape, InspectionRecord, Inspector } from "./inspector.ts";
import { ProgramWatch } from "./program_watch.ts";
import { type Mounted, SpaceWatch } from "./space_watch.ts";
import { UnverifiedWatch } from "./unverified_watch.ts";
import { witnessFindings } from "./witness_findings.ts";

const INTERVAL = { variable: "BASCULE_INSPECTION_INTERVAL", usual: "5m" } as const;
const ROUNDS_PER_INTERVAL = 15;
/** A heartbeat has room for few findings, so further ones with the same code are combined. */
const SEPARATE = 3;

/** What the watch needs from the daemon. */
export interface HostParts {
  readonly node: string;
  /** Whether the host name has selected the node, because there was no `--node`. */
  readonly byHostName: boolean;
  /** The path of the executable, which an upgrade may have replaced. */
  readonly program: string;
  readonly configs: { readonly running: StartConfig; readonly fault: string | undefined };
}

/** What the other parts of the agent know about the machine. */
export interface HostFacts {
  readonly file: FileState;
  /** The reason why the key file was refused. */
  readonly keyFault?: string | undefined;
  readonly findings?: readonly Finding[];
}

/** The findings about one machine. */
export class HostWatch {
  readonly #parts: HostParts;
  readonly #interval = readInterval();
  readonly #service = ownService();
  readonly #isConfined = isConfined();
  readonly #record = new InspectionRecord(this.#interval, runningMs());
  readonly #space = new SpaceWatch();
  readonly #unverified = new UnverifiedWatch();
  readonly #conflicts: ConflictWatch;
  readonly #program: ProgramWatch;
  readonly #inspector = new Inspector();
  readonly #file: LazyFile;
  #roundAt = runningMs() + this.#interval / ROUNDS_PER_INTERVAL;
  #ofRound: Finding[] = [];
  #mounted: readonly string[] = [];
  #keyFaultSince: number | undefined;
  #inspected: StartConfig;
  #isInspecting = false;
  #isWanted = false;
  #isClosed = false;

  constructor(parts: HostParts) {
    this.#parts = parts;
    this.#inspected = parts.configs.running;
    this.#conflicts = new ConflictWatch((resource) => otherHolders(resource, parts.node));
    this.#program = new ProgramWatch(parts.program);
    const path = statePath(this.#inspected.config.paths.state, "inspection.json");
    this.#file = new LazyFile(path);
    // Without the file, the next inspections find the same again.
    void readStateInBackground(path, findingsShape)
      .then((findings) => findings && this.#record.restore(findings, runningMs()));
  }

  /** Adds `host` to a status document. */
  described(document: StatusDocument, facts: HostFacts): StatusDocument {
    const { node, configs: { running, fault } } = this.#parts;
    const { file, keyFault } = facts;
    const isOwn = (group: string) =>
      document.groups.some((it) => it.name === group && it.owner === node);
    // The replacement of a key file takes several commands.
    this.#keyFaultSince = keyFault ? this.#keyFaultSince ?? runningMs() : undefined;
    const lasts =
      runningMs() - (this.#keyFaultSince ?? Infinity) > this.#interval / ROUNDS_PER_INTERVAL;
    const findings = [
      ...[...this.#space.findings, ...this.#conflicts.findings]
        .filter(({ code, name }) => code === "host-unchecked" || isOwn(name)),
      ...this.#isConfined ? witnessFindings(running.config, node, file, keyFault) : [],
      ...lasts ? [{ code: "agent-cannot-start", name: "key", detail: keyFault! }] : [],
      ...this.#ofRound,
      ...this.#unverified.findings,
      ...fault && !document.stateFault
        ? [{ code: "config-unrecorded", name: "", detail: fault }]
        : [],
      // On a passive node, the forecast already reports a start that would be refused.
      ...condensed(this.#record.findings.filter(({ values = [] }) => values.every(isOwn))),
      ...facts.findings ?? [],
      ...this.#program.isReplaced ? [this.#outdated()] : [],
    ];
    const service = this.#service;
    // The status would warn about the demo's long interval, and the demo states its limits itself.
    const interval = isDemoMachine() ? {} : { intervalMs: this.#interval };
    return { ...document, host: { findings, ...interval, ...(service && { service }) } };
  }

  /** Begins the work that is due. */
  observe(document: StatusDocument): void {
    if (this.#isClosed) return;
    const now = runningMs();
    void this.#unverified.observe(this.#parts.configs.running.config);
    void this.#program.observe();
    if (now >= this.#roundAt) void this.#round(document);
    else if (this.#roundAt !== Infinity && this.#hasNewMount(document)) {
      void this.#round(document, false);
    }
    if (this.#inspected !== this.#parts.configs.running) this.recheck();
    if (!this.#isInspecting && (this.#isWanted || now >= this.#record.dueAt)) void this.#inspect();
  }

  /** Inspects again if there are findings, because an administrator may have corrected them. */
  recheck(): void {
    this.#isWanted ||= this.#record.findings.length > 0;
  }

  /** Ends the inspections. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#inspector.close();
    return this.#file.written();
  }

  #outdated(): Finding {
    const detail = `${this.#parts.program} has changed since the agent started`;
    return { code: "agent-outdated", name: "", detail, values: [this.#service ?? ""] };
  }

  async #inspect(): Promise<void> {
    const { node, program, configs } = this.#parts;
    const { text, config: { file, paths } } = this.#inspected = configs.running;
    [this.#isInspecting, this.#isWanted] = [true, false];
    const service = this.#service;
    const result = await this.#inspector.run({ file, text, paths, node, service, program });
    this.#isInspecting = false;
    if (this.#isClosed) return;
    const before = JSON.stringify(this.#record.findings);
    this.#record.take(result, runningMs());
    const after = JSON.stringify(this.#record.findings);
    if (after !== before) this.#file.keep(after);
  }

  /** Until its first measurement after an adoption or a move, a full file system counts as repaired. */
  #hasNewMount(document: StatusDocument): boolean {
    const before = this.#mounted;
    this.#mounted = mountsOf(this.#runningResources(document)).map(({ path }) => path);
    return this.#mounted.some((path) => !before.includes(path));
  }

  /** A round that is not `isDue` only measures the file systems, and postpones no other check. */
  async #round(document: StatusDocument, isDue = true): Promise<void> {
    const dueAt = this.#roundAt;
    this.#roundAt = Infinity;
    try {
      const running = this.#runningResources(document);
      const mounts = mountsOf(running);
      const table = mounts.length === 0 ? [] : await mountTable();
      if (isDue) {
        await this.#conflicts.look(
          running.flatMap(({ group, resource }) =>
            resource.kind === "ip" && resource.probe !== false && !resource.provider
              ? { group, resource }
              : []
          ),
        );
      }
      await this.#space.look(
        mounts.filter(({ path }) =>
          table.findLast((each) => each.path === path)?.options.includes("ro") === false
        ),
      );
      this.#ofRound = this.#hostNameFindings();
    } catch (error) {
      this.#ofRound = [{ code: "host-unchecked", name: "round", detail: errorMessage(error) }];
    }
    this.#roundAt = isDue ? runningMs() + this.#interval / ROUNDS_PER_INTERVAL : dueAt;
  }

  /** A group that is still starting counts, because a full file system may be what holds it up. */
  #runningResources({ groups, node }: StatusDocument) {
    const configured = this.#parts.configs.running.config.groups;
    return groups.filter(({ owner, state }) =>
      owner === node && state !== "stopping" && state !== "frozen"
    )
      .flatMap(({ name, resources }) => {
        const ids = new Set(resources.filter((it) => it.state === "running").map(({ id }) => id));
        return (configured.find((each) => each.name === name)?.resources ?? [])
          .filter(({ id }) => ids.has(id)).map((resource) => ({ group: name, resource }));
      });
  }

  #hostNameFindings(): Finding[] {
    const { node, byHostName, configs } = this.#parts;
    const host = Deno.hostname();
    if (!byHostName || nodeOfHost(configs.running.config.nodes, host)?.name === node) return [];
    const detail = `the host name has changed to ${host}. Change it back, or start the agent ` +
      `with "--node ${node}"`;
    return [{ code: "agent-cannot-start", name: "host-name", detail }];
  }
}

function mountsOf(running: readonly { group: string; resource: ResourceConfig }[]): Mounted[] {
  return running.flatMap(({ group, resource }) =>
    resource.kind === "mount" && !isBind(resource) ? { group, path: resource.path } : []
  );
}

/** Names each finding by its whole text, so that an acknowledgement covers nothing else. */
export function condensed(findings: readonly Finding[]): Finding[] {
  return [...Map.groupBy(findings, ({ code }) => code)].flatMap(([code, all]) => {
    const texts = all.map(({ detail }) => detail);
    const rest = texts.splice(code === "host-advice" ? 0 : SEPARATE);
    return [...texts, ...rest.length > 0 ? [rest.join("\n")] : []]
      .map((detail) => ({ code, name: digestOf(detail).slice(0, 6), detail }));
  });
}

function readInterval(): number {
  const parsed = parseDuration(Deno.env.get(INTERVAL.variable) ?? INTERVAL.usual);
  if ("error" in parsed) throw new AgentError(`${INTERVAL.variable}: ${parsed.error}`);
  if (parsed.value < 1000) throw new AgentError(`${INTERVAL.variable} must be at least 1s`);
  return parsed.value;
}

/** An agent that was started from a shell is in the unit of sshd or of a terminal. */
function ownService(): string | undefined {
  if (isInContainer()) return undefined;
  return /\/system\.slice\/(?:[^/]+\.slice\/)*(bascule[^/]*\.service)/.exec(cgroupNameOf("self"))
    ?.[1] ??
    ownOpenRcService();
}
