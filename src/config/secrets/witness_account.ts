/** The account under which systemd runs a witness that needs no privileges. */
import { shellLine } from "../../base/quote.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";

/** The name of the account and of its group. */
export const WITNESS_ACCOUNT = "bascule-witness";

/** The ids of the account, if it exists. It is always local, so no name service can delay this. */
export function witnessIds(): { readonly uid: number; readonly gid: number } | undefined {
  const entry = new RegExp(`^${WITNESS_ACCOUNT}:[^:]*:(\\d+):(\\d+):`, "m");
  const [, uid, gid] = entry.exec(readTextOrEmpty("/etc/passwd")) ?? [];
  return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid) };
}

/** The permission that a private file of this group keeps, so that a confined witness can read it. */
export function witnessAccess(gid: number | null | undefined): number {
  return gid !== undefined && gid === witnessIds()?.gid ? 0o040 : 0;
}

/** Whether this process runs under the account. */
export function isConfined(): boolean {
  return Deno.uid() !== 0 && Deno.uid() === witnessIds()?.uid;
}

/** Whether a path exists and belongs to the account. */
export function belongsToWitness(path: string): boolean {
  try {
    return Deno.statSync(path).uid === witnessIds()?.uid;
  } catch {
    return false;
  }
}

/** Explains why a file is denied to this process, if it runs under the account. */
export function confinedDenial(): string | undefined {
  if (!isConfined()) return undefined;
  const command = shellLine("systemctl", "reload", confinedUnit());
  return `the account ${WITNESS_ACCOUNT} may not read it. Run "${command}" on the witness`;
}

/** The unit of this confined process. Its reload gives the account access to replaced files. */
export function confinedUnit(): string {
  const cgroup = readTextOrEmpty("/proc/self/cgroup");
  return /\/(bascule-witness@[^/\n]+)\.service/.exec(cgroup)?.[1] ?? "bascule";
}
