/** The state of SELinux on this machine. */
import { readTextOrEmpty } from "../best_effort.ts";

/** A permissive system labels its files too, so that it can be made enforcing later. */
export function selinuxMode(read = readTextOrEmpty): "enforcing" | "permissive" | "disabled" {
  const value = read("/sys/fs/selinux/enforce").trim();
  if (value === "") return "disabled";
  return value === "1" ? "enforcing" : "permissive";
}
