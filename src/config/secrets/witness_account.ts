/** The account under which systemd runs a witness that needs no privileges. */
import { readTextOrEmpty } from "../../os/best_effort.ts";

/** The name of the account and of its group. */
export const WITNESS_ACCOUNT = "bascule-witness";

/** The ids of the account, if it exists. It is always local, so no name service can delay this. */
export function witnessIds(): { readonly uid: number; readonly gid: number } | undefined {
  const entry = new RegExp(`^${WITNESS_ACCOUNT}:[^:]*:(\\d+):(\\d+):`, "m");
  const [, uid, gid] = entry.exec(readTextOrEmpty("/etc/passwd")) ?? [];
  return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid) };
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
