/** A client on vault that keeps writing to Redis, and that verifies every acknowledged write. */
import assert from "node:assert/strict";
import { becomes } from "../../soak/waiting.ts";
import type { Machines } from "../machines.ts";
import { PROGRAMS, VIRTUAL } from "../service.ts";

const ACKNOWLEDGED = "/var/lib/acknowledged";
const REDIS = `timeout 20 redis-cli -e -h ${VIRTUAL}`;
const WRITE_TIMEOUT_MS = 180_000;

/** Each item is the time of its write, as `Date.now()` gives it. */
export class Client {
  readonly #machines: Machines;
  /** The items that earlier procedures have discarded, as they promised. */
  #discarded = new Set<number>();
  #expectedLoss: readonly [from: number, to: number] | undefined;

  constructor(machines: Machines) {
    this.#machines = machines;
  }

  async start(): Promise<void> {
    await this.#machines.must(
      "vault",
      `apt-get install redis-tools; : >${ACKNOWLEDGED}
      systemd-run --unit writer python3 ${PROGRAMS}/writer.py ${VIRTUAL} ${ACKNOWLEDGED}`,
    );
  }

  /** Waits until the service has acknowledged further writes. */
  async writes(): Promise<void> {
    const now = Date.now();
    const hasWritten = async () => (await this.#acknowledged()).filter((it) => it > now).length > 5;
    assert.ok(await becomes(WRITE_TIMEOUT_MS, hasWritten), "the service acknowledges no writes");
  }

  /** Tells the next {@link verify} that writes of this period, and no others, have been discarded. */
  expectLoss(from: number, to = Date.now()): void {
    this.#expectedLoss = [from, to];
  }

  async verify(): Promise<void> {
    await this.writes();
    const acknowledged = new Set(await this.#acknowledged());
    const stored = new Set(await this.#numbers(`${REDIS} smembers items`));
    const missing = acknowledged.difference(stored).difference(this.#discarded);
    const [from, to] = this.#expectedLoss ?? [0, 0];
    const lost = [...missing].filter((item) => item < from || item > to);
    assert.deepEqual(lost, [], `acknowledged writes outside ${from} to ${to} are lost`);
    assert.ok(to === 0 || missing.size > 0, "the procedure has kept the data that it must discard");
    this.#discarded = this.#discarded.union(missing);
    this.#expectedLoss = undefined;
  }

  /** A text that changes whenever the service is restarted or moved. */
  serverIdentity(): Promise<string> {
    return this.#machines.must("vault", `${REDIS} info server | grep ^run_id:`);
  }

  #acknowledged(): Promise<number[]> {
    return this.#numbers(`cat ${ACKNOWLEDGED}`);
  }

  async #numbers(script: string): Promise<number[]> {
    const lines = (await this.#machines.must("vault", script)).matchAll(/^(\d+)\n/gm);
    return [...lines].map(([, number]) => Number(number));
  }
}
