/**
 * Keeps the agent's tools in its SELinux domain.
 *
 * Debian's policy moves mount, blkid, e2fsck and similar programs into domains that are meant for the
 * boot. These may neither write to the agent's named pipes nor mount on a service's directory, and
 * without its output, blkid would seem to find no file system. Services, scripts and the clients of
 * daemons, such as podman and virsh, have other types, and make the transitions that the policy defines.
 */
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { labelOfFile } from "../../os/disk/attributes.ts";
import { inOwnDomain, selinuxMode } from "../../os/process/selinux.ts";
import { locateProgram } from "./program.ts";

/** The types of the tools for mounts and file systems, in the policies of both Debian and RHEL. */
const TOOL_TYPES = /:(mount|fsadm)_exec_t\b/;

/** The options of a child that decide whether it is one of the agent's tools. */
interface Launch {
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly directory?: string;
  readonly user?: string;
  readonly enclosure?: unknown;
}

/** Returns the command to execute. A mount's configured checker counts as one of the tools. */
export async function commandUnderPolicy(
  { command, environment, directory, user, enclosure }: Launch,
  read = readTextOrEmpty,
  labelOf = labelOfFile,
): Promise<readonly string[]> {
  const [program = ""] = command;
  if (enclosure !== undefined || user !== undefined) return command;
  if (selinuxMode(read) !== "enforcing") return command;
  try {
    const path = environment["PATH"] ?? Deno.env.get("PATH") ?? "";
    const file = await locateProgram(program, path, directory);
    return TOOL_TYPES.test(await labelOf(file)) ? inOwnDomain(command, read) : command;
  } catch {
    return command; // The start searches again, and fails with the error that its callers expect.
  }
}
