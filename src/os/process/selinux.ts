/** The state of SELinux on this machine. */
import { readTextOrEmpty } from "../best_effort.ts";

/** A permissive system labels its files too, so that it can be made enforcing later. */
export function selinuxMode(read = readTextOrEmpty): "enforcing" | "permissive" | "disabled" {
  if (read("/sys/fs/selinux/enforce").trim() === "1") return "enforcing";
  // A kernel can have SELinux without a policy. Its contexts are then bare names, such as "kernel".
  const hasPolicy = read("/sys/fs/selinux/initial_contexts/kernel").includes(":");
  return hasPolicy ? "permissive" : "disabled";
}
