/**
 * Detects that the kernel has shut down a mounted file system after an error, which the mount table
 * does not always show.
 */
import { hasErrorCode } from "../../base/errors.ts";
import type { MountResource } from "../../config/types.ts";
import { Child } from "../process/child.ts";
import type { Mount } from "../../os/disk/mount_table.ts";
import { boundedQuery } from "../process/bounded_query.ts";
import type { Health } from "../kind.ts";

/** The mount options with which the kernel marks a file system that it has shut down. */
const BROKEN: readonly string[] = ["emergency_ro", "shutdown"];
/**
 * A test write that needs the journal. A sync is not enough, because Linux 6.1 reports success even
 * if the journal is aborted.
 */
const WRITE = 'made=$(mktemp -d "$1/.bascule-XXXXXX") && rmdir "$made"';

/** Checks the health of one mount. It performs no disk I/O unless there is a sign of trouble. */
export class MountHealth {
  readonly #config: MountResource;
  readonly #wasReadOnly: boolean;
  /** The ext4 error count at the last successful test write, and at the last check. */
  #sound = "0";
  #counted = "0";
  #aborted = false;
  /** Whether the last check timed out without an answer from the file system. */
  #isSilent = false;
  /**
   * An XFS that has shut down looks healthy in the mount table, but a stat of its mount point
   * fails. That needs no disk access.
   */
  readonly #givesErrors = boundedQuery<boolean | null>(
    () => Deno.stat(this.#config.path).then(() => false, hasIoError),
    null,
  );
  /**
   * Writes from a child process, because an agent whose thread is blocked on its own device could
   * never exit.
   */
  readonly #tryWrite = boundedQuery(async () => {
    const counted = this.#counted;
    const command = ["sh", "-c", WRITE, "sh", this.#config.path];
    const child = await Child.spawn({ command, environment: { LC_ALL: "C" }, onLine: () => {} });
    await child.exited;
    await child.outputEnded();
    this.#aborted = /Read-only file system|Input\/output error/.test(child.lastLine);
    if (!this.#aborted) this.#sound = counted;
    return true;
  }, false);

  /**
   * @param made the mount as it was created. A device other than a volume may be read-only from the
   * start.
   */
  constructor(config: MountResource, made?: Mount) {
    this.#config = config;
    const options = config.volume === undefined && made ? made.options : config.options?.split(",");
    this.#wasReadOnly = options?.includes("ro") ?? false;
  }

  /** The result of a health check. */
  async check(mount: Mount): Promise<Health> {
    const reason = await this.fault(mount);
    if (reason !== null) return { state: "failed", reason };
    const caveat = { doubt: `${this.#config.path} does not respond` };
    return { state: "running", ...(this.#isSilent && { caveat }) };
  }

  /** Returns the file system's fault, or null if none is found. */
  async fault(mount: Mount): Promise<string | null> {
    const { path } = this.#config;
    const readOnly = mount.options.includes("ro") && !this.#wasReadOnly;
    if (readOnly || BROKEN.some((mark) => mount.options.includes(mark))) {
      return `${path} has become read-only, probably after an error. For the cause, run "dmesg"`;
    }
    const givesErrors = await this.#givesErrors();
    this.#isSilent = givesErrors === null;
    if (givesErrors) {
      return `${path} returns I/O errors, probably after a disk error. For the cause, run "dmesg"`;
    }
    // With errors=continue, ext4 keeps working after most errors, so only a test write is
    // conclusive.
    this.#counted = await ext4Errors(mount);
    if (this.#counted === this.#sound || mount.options.includes("ro")) return null;
    if (!await this.#tryWrite()) this.#isSilent = true;
    if (!this.#aborted) return null;
    return `${path} rejects writes because its journal was aborted. For the cause, run "dmesg"`;
  }
}

async function ext4Errors({ type, device }: Mount): Promise<string> {
  if (!type.startsWith("ext")) return "0";
  try {
    const name = (await Deno.readLink(`/sys/dev/block/${device}`)).replace(/.*\//, "");
    return (await Deno.readTextFile(`/sys/fs/ext4/${name}/errors_count`)).trim();
  } catch {
    return "0"; // The file system has been unmounted, or sysfs is unavailable.
  }
}

function hasIoError(error: unknown): boolean {
  return hasErrorCode(error, "EIO");
}
