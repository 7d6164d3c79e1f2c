/** The base class for scripts whose status is checked before they are started. */

import type { ResourceBase } from "../../config/types.ts";
import { AskFirst } from "../process/ask_first.ts";
import type { Health, ResourceContext, StopResult } from "../kind.ts";
import { ScriptKind } from "./script.ts";
import { hasSystemd, showUnit } from "./systemctl.ts";

/** A script that is not told to start what runs. */
export abstract class AskingScriptKind extends ScriptKind {
  readonly #id: string;
  readonly #starts: AskFirst;
  /** Whether its status is believed before a start; else the agent goes by what it has done itself. */
  protected readonly asks: boolean = true;

  constructor(config: ResourceBase, context: ResourceContext) {
    super(config, context);
    this.#id = config.id;
    this.#starts = new AskFirst(config, context);
  }

  override async start(signal: AbortSignal): Promise<void> {
    await this.#tellGuard(signal);
    const adopted = await this.#starts.start({
      look: this.asks ? (limit) => this.leftover(limit) : undefined,
      clear: () => super.stop(signal, false),
      start: () => super.start(signal),
    }, signal);
    if (adopted) this.adopted();
  }

  override stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    return this.#starts.stop(() => super.stop(signal, forced));
  }

  /** Without a stop the next start would take it for running. */
  override async leftover(signal: AbortSignal): Promise<Health> {
    const health = await super.leftover(signal);
    if (health.state !== "stopped" || this.asks || !this.#starts.isOpen) return health;
    return { state: "failed", reason: "the previous agent process started it and did not stop it" };
  }

  /** It was found running. */
  protected adopted(): void {}

  /** Where systemd runs, init scripts leave their work to the unit of their name. */
  async #tellGuard(signal: AbortSignal): Promise<void> {
    const { guard } = this.context;
    if (guard === undefined || !hasSystemd()) return;
    const script = this.commands()[0]?.[0] ?? "";
    const name = /^\/etc\/(?:rc\.d\/)?init\.d\/([\w.-]+?)(?:\.sh)?$/.exec(script)?.[1];
    if (name !== undefined) guard.addUnit(this.#id, await showUnit(`${name}.service`, signal));
  }
}
