/** Detects a running package manager, whose scripts may stop a unit and start it again later. */

import { isWriteLocked } from "../../os/disk/record_lock.ts";
import { boundedQuery } from "../process/bounded_query.ts";

/**
 * apt unpacks and configures a package in separate runs of dpkg, and holds only `lock-frontend`
 * between them (dpkg's frontend.txt). Where rpm's database has moved, its old directory is a link.
 */
const LOCKS = ["dpkg/lock-frontend", "dpkg/lock", "rpm/.rpm.lock"].map((it) => `/var/lib/${it}`);

/** Whether dpkg, apt or rpm holds its lock. A disk that is too slow to answer does not rule it out. */
export const mayBeInstalling: () => Promise<boolean> = boundedQuery(async () => {
  for (const path of LOCKS) if (await isWriteLocked(path)) return true;
  return false;
}, true);
