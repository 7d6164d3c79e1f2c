/**
 * Detects that the kernel has shut down a mounted file system after an error, which the mount table
 * does not always show.
 */
import { hasErrorCode } from "../../base/errors.ts";
import type { MountResource } from "../../config/types.ts";
import { Child } from "../process/child.ts";
import type { Mount } from "./mount_table.ts";
import { question } from "../process/question.ts";
import type { Health } from "../kind.ts";

/** How the kernel marks a file system on which it gave up. */
const BROKEN: readonly string[] = ["emergency_ro", "shutdown"];
/** Needs the journal. A sync does not: Linux 6.1 reports success for one on an aborted journal. */
const WRITE = 'made=$(mktemp -d "$1/.bascule-XXXXXX") && rmdir "$made"';

/** Watches one mount, without I/O for as long as nothing is amiss. */
export class MountHealth {
  readonly #config: MountResource;
  readonly #wasReadOnly: boolean;
  /** The errors that ext4 had counted when it was last seen to work, and at the last look. */
  #sound = "0";
  #counted = "0";
  #aborted = false;
  /** The last look ended without an answer from the file system. */
  #isSilent = false;
  /** XFS that has shut itself down looks sound in the table. To ask for the mount point touches no disk. */
  readonly #givesErrors = question<boolean | null>(
    () => Deno.stat(this.#config.path).then(() => false, hasIoError),
    null,
  );
  /** In a child: a thread of the agent that waits for the agent's own device would keep it from ever dying. */
  readonly #tryWrite = question(async () => {
    const counted = this.#counted;
    const command = ["sh", "-c", WRITE, "sh", this.#config.path];
    const child = await Child.spawn({ command, environment: { LC_ALL: "C" }, onLine: () => {} });
    await child.exited;
    await child.outputEnded();
    this.#aborted = /Read-only file system|Input\/output error/.test(child.lastLine);
    if (!this.#aborted) this.#sound = counted;
    return true;
  }, false);

  /** `made`: as it was mounted. Some devices, but no volume, can only be read. */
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

  /** What is wrong with it, or null. */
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
    // With errors=continue ext4 works on after most errors: only a write tells.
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
    return "0"; // It was unmounted meanwhile, or there is no sysfs.
  }
}

function hasIoError(error: unknown): boolean {
  return hasErrorCode(error, "EIO");
}
