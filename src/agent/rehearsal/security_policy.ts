/** What a rehearsal cannot test, because its sandbox escapes the security policy of the machine. */
import type { RehearsalPlan } from "../../config/constraints/rehearsal_plan.ts";
import { selinuxMode } from "../../os/process/selinux.ts";

/**
 * The systemd of the sandbox inherits the agent's SELinux domain, from which the policy has no
 * transition to that of a service. AppArmor chooses a profile by the program's path, so it applies.
 */
export function underPolicy(plan: RehearsalPlan, mode = selinuxMode()): RehearsalPlan {
  if (mode !== "enforcing") return plan;
  const policy = { id: "the SELinux policy", reason: "services are unconfined in the sandbox" };
  return { ...plan, omitted: [...plan.omitted, policy] };
}
