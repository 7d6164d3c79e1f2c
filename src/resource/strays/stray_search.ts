/** Looks for stray copies of a group outside its starts. */
import { errorMessage } from "../../base/errors.ts";
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { Member, ResourceContext, ResourceKind } from "../kind.ts";
import { type CopyContext, PortCopies } from "./port_copies.ts";
import type { Swept } from "../sweep.ts";
import { probe, SCRIPTED } from "./probe.ts";
import { inTurn } from "../../os/process/turns.ts";
import { isRehearsing } from "../process/rehearsed.ts";

/** A single failure is usual on a busy machine. */
const TOLERATED_FAILURES = 1;

type SearchContext =
  & CopyContext
  & Pick<ResourceContext, "runsElsewhere" | "inMaintenance" | "log" | "node">;

/** The searches of one group, and their latest result. */
export class StraySearch {
  readonly #members: () => readonly Member[];
  #found: readonly string[] = [];
  /** The errors of the latest consecutive searches that have failed. */
  #failures: string[] = [];
  #search = new AbortController();
  readonly #context: () => SearchContext;
  readonly #copies: PortCopies;
  /**
   * Whether a script's status is known to be about this node, because it has reported no service
   * while another node ran the group. Scripts that follow a standard are trusted until a cleanup.
   */
  readonly #isLocal = new WeakMap<ResourceKind, boolean>();
  /** The services that the latest search found. */
  #running = new Set<ResourceKind>();

  constructor(members: () => readonly Member[], context: () => SearchContext) {
    this.#members = members;
    this.#context = context;
    this.#copies = new PortCopies(context);
  }

  /** One sentence for each copy that the latest search found. */
  get found(): readonly string[] {
    return this.#found;
  }

  /** The reason for which the searches keep failing, if they do. */
  get failure(): string | undefined {
    return this.#failures[TOLERATED_FAILURES];
  }

  /** One sentence for each mount that has hidden new files. */
  get hiddenFiles(): string[] {
    return this.#members().flatMap(({ kind }) => kind.mountPoint?.hiddenFiles?.report ?? []);
  }

  /** The mount point that hides unsent mail, and the directory of that mail. */
  get hiddenMail(): readonly [string, string] | undefined {
    return this.#members().map(({ kind }) => kind.mountPoint?.hiddenFiles?.mail).find(Boolean) ??
      undefined;
  }

  acknowledgeHiddenFiles(): void {
    for (const { kind } of this.#members()) kind.mountPoint?.hiddenFiles?.acknowledge();
  }

  /** Discards the result and any search in progress, because the resources are about to change. */
  cancel(): void {
    this.#search.abort("the search for stray copies was cancelled");
    [this.#found, this.#failures] = [[], []];
    this.#running.clear();
  }

  /** Updates `found` on a passive node. Never rejects. */
  async search(): Promise<void> {
    const { signal } = this.#search = new AbortController();
    const [services, writers, duplicates]: [string[], string[], string[]] = [[], [], []];
    const errors: string[] = [];
    const running = new Set<ResourceKind>();
    for (const member of this.#members()) {
      const { config, kind } = member;
      const text = await kind.mountPoint?.lastingWriters(signal).catch(into(errors, member));
      if (text) writers.push(text);
      const duplicate = kind.duplicate &&
        await inTurn(() => kind.duplicate!()).catch(into(errors, member));
      if (duplicate) duplicates.push(duplicate);
      if (!signal.aborted && await this.#runs(member, signal).catch(into(errors, member))) {
        services.push(`${config.id} is running`);
        running.add(kind);
      }
    }
    const listeners = await this.#copies.describe(this.#resources, false).catch(into(errors)) ?? [];
    if (signal.aborted) return;
    this.#count(errors);
    this.#running = running;
    // These are usually different signs of the same processes.
    const copies = [services, listeners, writers].find(({ length }) => length > 0) ?? [];
    this.#found = [...copies, ...duplicates];
  }

  get #resources(): ResourceConfig[] {
    return this.#members().map(({ config }) => config);
  }

  #runsElsewhere(): boolean {
    return this.#context().runsElsewhere?.() ?? false;
  }

  #count([error]: readonly string[]): void {
    this.#failures = error === undefined
      ? []
      : [...this.#failures.slice(-TOLERATED_FAILURES), error];
  }

  async #runs(member: Member, signal: AbortSignal): Promise<boolean> {
    const { config, kind } = member;
    // The preflight reports a stray mount. A script without health checks has no usable status.
    const isMute = SCRIPTED.includes(config.kind) && config.monitorInterval === 0;
    const isMisled = () => SCRIPTED.includes(config.kind) && isRehearsing();
    if (!runsPrograms(config) || isMute) return false;
    // A script may see the rehearsed daemons, so the previous result stands until they are gone.
    const ranBefore = this.#running.has(kind);
    if (isMisled()) return ranBefore;
    const ranElsewhere = this.#runsElsewhere();
    const { state, dead, isUnanswered } = await probe(member, signal);
    if (isMisled()) return ranBefore;
    // Other failures are usual, because many scripts need the storage even for their status.
    if (isUnanswered) throw new Error("its status check has timed out");
    const isAbsent = state === "stopped" || dead === true;
    if (isAbsent && ranElsewhere && this.#runsElsewhere()) this.#isLocal.set(kind, true);
    return state === "running" && (this.#isLocal.get(kind) ?? config.kind !== "command");
  }

  /**
   * Updates `found` on the active node, where a copy can work underneath a mount or share a port with
   * the service. Describes the copies of the latter kind that it has killed. Never rejects.
   *
   * @param isSteady false while a resource has failed or is starting, and when maintenance mode ends
   */
  async searchBeside(isSteady: boolean): Promise<string[]> {
    const running = isSteady ? this.#resources : null;
    const { signal } = this.#search = new AbortController();
    const errors: string[] = [];
    const found = await Promise.all(
      this.#members().map((it) =>
        it.kind.mountPoint?.endCoveredWriters(running).catch(into(errors, it))
      ),
    );
    const describe = () => this.#copies.describe(this.#resources, true).catch(into(errors));
    let [listeners, stopped] = [await describe(), [] as string[] | undefined];
    if (listeners?.length && !this.#context().inMaintenance?.()) {
      stopped = await this.#copies.stop(this.#resources, "beside", signal)
        .then((it) => it.stopped, into(errors));
      listeners = await describe();
    }
    if (signal.aborted) return stopped ?? [];
    this.#count(errors);
    this.#found = [...found.flatMap((text) => text ?? []), ...listeners ?? []];
    return stopped ?? [];
  }

  /** Completes a cleanup that has stopped the resources, and returns its whole result. */
  async afterSweep(swept: Swept): Promise<Swept> {
    const [removed, failed] = [[...swept.removed], [...swept.failed]];
    // A search that fails must not keep the group down.
    const copies = await this.#copies.stop(this.#resources, "orderly").catch((error) => {
      const { log, node } = this.#context();
      log("warning", `Cannot search for stray copies on ${node}: ${errorMessage(error)}`);
    });
    removed.push(...copies?.stopped.map((text) => `stopped ${text}`) ?? []);
    failed.push(...copies?.survivors ?? []);
    for (const { config, kind } of this.#members()) {
      kind.mountPoint?.hiddenFiles?.begin();
      await kind.mountPoint?.stopSeenWriters().then(
        (text) => text === null || removed.push(text),
        (error) => failed.push(`${config.id}: ${errorMessage(error)}`),
      );
      const hasFound = swept.removed.length + swept.failed.length > 0;
      if (hasFound && SCRIPTED.includes(config.kind)) this.#isLocal.set(kind, false);
    }
    return { removed, failed };
  }
}

function into(errors: string[], member?: Member): (error: unknown) => undefined {
  const subject = member?.config.id ?? "the ports of the group";
  return (error) => void errors.push(`${subject}: ${errorMessage(error)}`);
}
