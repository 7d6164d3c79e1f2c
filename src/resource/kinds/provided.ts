/** An address that a provider routes: an `ip` resource with a `provider`, or an `external` one. */
import type { ProvidedResource } from "../../config/resource_types.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import type { Caveat } from "../caveat.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import type { Earlier } from "../preflight.ts";
import type { Claimant } from "../provider/claimant.ts";
import { IpKind } from "./ip.ts";

/** How long a stop waits for a killed command, in milliseconds. */
const END_TIMEOUT_MS = 1000;

/**
 * Combines the local address, which expires with the lease, with the claim, which does not. The code
 * of the providers is loaded only if a configuration has such a resource.
 */
export class ProvidedKind implements ResourceKind {
  readonly #local: IpKind | undefined;
  readonly #loading: Promise<Claimant>;
  #claimant: Claimant | undefined;
  #isStarted = false;
  #isSuspended = false;
  #isInherited = false;

  constructor(config: ProvidedResource, context: ResourceContext) {
    this.#local = config.kind === "ip" ? new IpKind(config, context) : undefined;
    this.#loading = import("../provider/claimant.ts").then(({ Claimant }) =>
      this.#claimant = new Claimant(config, context)
    );
    // The start and the preflight report the error.
    this.#loading.catch(() => {});
  }

  async preflight(before: Earlier): Promise<void> {
    this.#local?.preflight(before);
    await (await this.#loading).preflight();
  }

  async ready(): Promise<void> {
    await this.#local?.ready();
    await (await this.#loading).ready();
  }

  /** The local address comes first, so that the first redirected packet is answered. */
  async start(signal: AbortSignal): Promise<void> {
    this.#isSuspended = false;
    await this.#local?.start(signal);
    const claimant = await this.#loading;
    this.#isStarted = true;
    if (!this.#isSuspended) claimant.begin();
    if (!this.#isInherited) await claimant.confirmed(signal);
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    this.#isStarted = this.#isInherited = false;
    const ended = this.#claimant?.end();
    const result = await this.#local?.stop(signal, forced);
    await waitAtMost(END_TIMEOUT_MS, ended);
    return result ?? { clean: true };
  }

  /** Sends no request, so that a slow API cannot make the health check time out. */
  async monitor(signal: AbortSignal): Promise<Health> {
    const reason = this.#claimant?.refusal() && this.caveat().misdirected;
    if (reason) return { state: "failed", reason };
    return await this.#local?.monitor(signal) ?? { state: "running" };
  }

  caveat(): Caveat {
    return this.#claimant?.caveat() ?? {};
  }

  suspend(): void {
    this.#isSuspended = true;
    void this.#claimant?.end();
    this.#local?.suspend();
  }

  resume(): void {
    this.#isSuspended = false;
    this.#local?.resume();
    if (this.#isStarted) this.#claimant?.begin();
  }

  inherit(): void {
    this.#local?.inherit();
    this.#isInherited = true;
    void this.#loading.then((claimant) => claimant.inherit(), () => {});
  }

  leave(): void {
    this.#local?.leave();
  }

  useAddressLifetime(seconds: number | undefined): void {
    this.#local?.useAddressLifetime(seconds);
  }
}
