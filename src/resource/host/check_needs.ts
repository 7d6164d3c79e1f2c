/** Finds the programs, users and interfaces that the named checks need and this machine lacks. */
import { errorMessage } from "../../base/errors.ts";
import type { CheckConfig } from "../../config/check_types.ts";
import { interfaceByName } from "../../os/net/netlink.ts";
import { findAccount } from "../process/account.ts";
import { checkPresence } from "../process/program.ts";

/** Why a check cannot succeed on this machine, which is `node`, or null if nothing is missing. */
export async function missingCheckPrerequisite(
  check: CheckConfig,
  node: string,
): Promise<string | null> {
  if ("instance" in check || "url" in check) return null;
  try {
    if ("interface" in check) {
      const name = typeof check.interface === "string" ? check.interface : check.interface[node]!;
      return check.invert || interfaceByName(name) ? null : `interface ${name} does not exist`;
    }
    await checkPresence(check);
    if (check.user !== undefined) await findAccount(check.user);
    return null;
  } catch (error) {
    return errorMessage(error);
  }
}
