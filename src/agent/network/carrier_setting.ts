/** Keeps the list of interfaces whose carrier NetworkManager ignores up to date. */
import { errorMessage } from "../../base/errors.ts";
import { listed } from "../../base/format.ts";
import type { Config } from "../../config/types.ts";
import { every } from "../../os/process/periodic.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import {
  carrierSettingChange,
  carrierSettingPath,
  setIgnoredCarriers,
} from "../../resource/host/network_manager.ts";

/** The milliseconds between two comparisons. An interface may get its own address at any time. */
const INTERVAL = 5_000;

type Note = (level: LogEvent["level"], rule: LogEvent["rule"], text: string) => void;

/** The setting of one node. A passive node needs it too, because it may take over without a carrier. */
export class CarrierSetting {
  readonly #node: string;
  readonly #note: Note;
  readonly #endUpdates = every(INTERVAL, () => void this.#update());
  #config: Config | undefined;
  #isUpdating = false;
  /** The last failure, which is logged only once. */
  #failure = "";

  constructor(node: string, note: Note) {
    this.#node = node;
    this.#note = note;
  }

  /** Covers the addresses of this configuration from now on. */
  follow(config: Config): void {
    this.#config = config;
    void this.#update();
  }

  /** Ends the updates. The setting stays, because the next boot needs it. */
  close(): void {
    this.#endUpdates();
  }

  async #update(): Promise<void> {
    if (this.#config === undefined || this.#isUpdating) return;
    const { name: cluster } = this.#config.cluster;
    const path = carrierSettingPath(cluster);
    let interfaces: string[] | undefined;
    this.#isUpdating = true;
    try {
      interfaces = carrierSettingChange(this.#config, this.#node);
      if (interfaces === undefined) return;
      await setIgnoredCarriers(cluster, interfaces);
      this.#failure = "";
      const text = interfaces.length === 0
        ? `Removed ${path} from ${this.#node}, because no virtual IP address needs it`
        : `NetworkManager on ${this.#node} now keeps the addresses of ${listed(interfaces)} ` +
          `without a carrier, as ${path} specifies`;
      this.#note("info", "carrier-setting", text);
    } catch (error) {
      // The interfaces cannot be listed while many come and go. The next update tries again.
      if (interfaces === undefined || errorMessage(error) === this.#failure) return;
      this.#failure = errorMessage(error);
      const text = `Cannot write or load ${path} on ${this.#node}: ${this.#failure}. After a ` +
        "lost carrier, NetworkManager may not restore the node's own addresses. Fix the cause, " +
        `and run "nmcli general reload conf" on ${this.#node}`;
      this.#note("warning", "carrier-setting-failed", text);
    } finally {
      this.#isUpdating = false;
    }
  }
}
