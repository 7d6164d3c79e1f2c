/**
 * Locks in a bucket. A command stores an empty object, lists the objects of the same lock, and gives
 * up if it finds a rival. Of two commands, at least one sees the other. This needs consistent
 * listings, but not the conditional writes that some servers lack.
 *
 * The holder stores its object again periodically. A lock's age is the difference between two times
 * of the server, so the clocks of the nodes do not matter.
 */
import { randomBytes } from "node:crypto";
import { hasErrorCode } from "../../base/errors.ts";
import { boottimeMs } from "../../os/clock.ts";
import { encode, NOTHING } from "../../wire/link_messages.ts";
import { exists } from "../image.ts";
import { BackupError, sumOf } from "../patch.ts";
import { BUCKET_FULL, type S3Client } from "./s3_client.ts";

/** The prefix of all locks. */
export const LOCKS = "locks/";
/** Milliseconds after which a lock that was not renewed may be broken. */
const LEASE = 120_000;
/**
 * The fraction of the lease during which the holder relies on its lock. The rest is a margin for
 * requests in transit.
 */
const TRUSTED = 3 / 4;
const RENEWALS_PER_LEASE = 8;

/** How a command uses locks. */
export interface LockSettings {
  readonly lease: number;
  /** The locks of others are respected, but none is stored, because a full bucket would refuse it. */
  readonly noLock: boolean;
}

/** The locks of one command. */
export class BucketLocks {
  readonly #client: S3Client;
  readonly #lease: number;
  readonly #storesLocks: boolean;
  /** The time until which each exclusive lock can be relied on. */
  readonly #deadlines = new Map<string, number>();
  /**
   * An identifier shared by all processes that can see each other in /proc. It shows whether the
   * pid in a lock can be checked locally.
   */
  readonly #machine = sumOf(encode(
    Deno.readTextFileSync("/proc/sys/kernel/random/boot_id") +
      Deno.readLinkSync("/proc/self/ns/pid") + Deno.uid(),
  )).slice(0, 16);

  constructor(client: S3Client, { lease = LEASE, noLock = false }: Partial<LockSettings>) {
    this.#client = client;
    this.#lease = lease;
    this.#storesLocks = !noLock;
  }

  /** Throws if another command may have broken one of the exclusive locks. */
  readonly assertHeld = (): void => {
    if (this.#deadlines.values().every((deadline) => boottimeMs() < deadline)) return;
    throw new BackupError(
      "the lock of the repository has expired, because this machine was paused or could not " +
        "reach the server. Run the command again",
    );
  };

  /** Resolves to null if another command holds a lock that conflicts with this one. */
  async acquire(path: string, exclusive: boolean): Promise<AsyncDisposable | null> {
    const folder = `${LOCKS}${path}/`;
    if (!this.#storesLocks) return await this.#isTaken(folder) ? null : new AsyncDisposableStack();
    const name = [
      exclusive ? "exclusive" : "shared",
      this.#machine,
      Deno.pid,
      randomBytes(8).toHex(),
    ];
    const key = folder + name.join("-");
    let renewal: Promise<unknown> | null = null;
    await this.#store(key, exclusive).catch(explainIfFull);
    await using held = new AsyncDisposableStack();
    const timer = setInterval(() => {
      // Ignore a failed renewal. If the failures persist, the lock expires.
      renewal ??= this.#store(key, exclusive).catch(() => {}).finally(() => renewal = null);
    }, this.#lease / RENEWALS_PER_LEASE);
    held.defer(async () => {
      clearInterval(timer);
      await renewal;
      this.#deadlines.delete(key);
      // Ignore a failed deletion, because the lock expires by itself.
      await this.#client.delete(key).catch(() => {});
    });
    return await this.#hasRival(folder, key, exclusive) ? null : held.move();
  }

  async #store(key: string, exclusive: boolean): Promise<void> {
    const [sentAt, guard] = [boottimeMs(), exclusive ? this.assertHeld : undefined];
    await this.#client.put(key, NOTHING, guard);
    guard?.();
    if (exclusive) this.#deadlines.set(key, sentAt + TRUSTED * this.#lease);
  }

  /** Without an object of its own, the command can only estimate the time, so it breaks no lock. */
  async #isTaken(folder: string): Promise<boolean> {
    const entries = (await Array.fromAsync(this.#client.list(folder))).flat();
    return entries.some(({ modifiedAt }) => this.#client.now - modifiedAt <= this.#lease);
  }

  async #hasRival(folder: string, own: string, exclusive: boolean): Promise<boolean> {
    const entries = (await Array.fromAsync(this.#client.list(folder))).flat();
    const now = entries.find(({ key }) => key === own)?.modifiedAt;
    if (now === undefined) {
      throw new BackupError(
        "the server does not list an object that it has just stored. A repository requires " +
          "strongly consistent listings",
      );
    }
    for (const { key, modifiedAt } of entries.filter(({ key }) => key !== own)) {
      const [mode, machine, pid] = key.slice(folder.length).split("-");
      const hasEnded = machine === this.#machine && !exists(`/proc/${pid}`);
      // A lock dated far in the future is stale too. It was stored before the server's clock was
      // corrected.
      if (hasEnded || Math.abs(now - modifiedAt) > this.#lease) await this.#client.delete(key);
      else if (exclusive || mode === "exclusive") return true;
    }
    return false;
  }
}

function explainIfFull(error: Error): never {
  if (hasErrorCode(error, BUCKET_FULL)) {
    error.message += '. If the bucket is full, see --no-lock in "bascule backup prune --help"';
  }
  throw error;
}
