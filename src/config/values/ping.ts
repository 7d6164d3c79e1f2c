/**
 * Reads ping targets: addresses outside the cluster that are used to measure a node's connectivity.
 *
 * @module
 */

import { parseIp, whyNoHost } from "./address.ts";
import { array, fail, placed, type Reader, text } from "../syntax/schema.ts";

/**
 * The number is limited because each target costs every node one packet per interval, and must
 * always be available.
 */
const MAX_TARGETS = 8;

/** Reads at most eight distinct addresses, and returns them in canonical form. */
export const pingTargets: Reader<readonly string[]> = (value, problems) => {
  const targets = array(placed(pingTarget), 0, "addresses")(value, problems);
  if (targets === undefined) return undefined;
  const seen = new Map<string, string>();
  for (const { value: target, at } of targets) {
    const before = seen.get(target);
    if (before !== undefined) problems.error(at, `${target} is already listed in ${before}`);
    seen.set(target, at.key);
  }
  if (targets.length > MAX_TARGETS) {
    return fail(value, `${targets.length} targets are too many; list at most 8`, problems);
  }
  return targets.map((target) => target.value);
};

const pingTarget: Reader<string> = (value, problems) => {
  const address = text(value, problems);
  if (address === undefined) return undefined;
  const ip = parseIp(address);
  if (ip === undefined) {
    return fail(
      value,
      `${JSON.stringify(address)} is not an IP address, and host names are not resolved; write ` +
        "the IP address of a router or a switch",
      problems,
    );
  }
  const unusable = whyNoHost(ip);
  if (unusable === undefined) return ip.text;
  return fail(value, `${ip.text} ${unusable}; write the address of a single host`, problems);
};
