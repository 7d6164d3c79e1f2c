/** Checks a resource against the metadata of its OCF resource agent. */
import { formatDuration } from "../../config/syntax/units.ts";
import type { OcfResource } from "../../config/types.ts";
import { agentPath, OcfKind } from "../kinds/ocf.ts";
import {
  needsPacemaker,
  readMetadata,
  requiredDefaults,
  whyPromotable,
} from "../kinds/ocf_metadata.ts";
import { whyNotInstalled } from "../process/program_needs.ts";
import { idleContext } from "./prerequisites.ts";

/** With `isFirst`, nothing starts before the resource, so its agent also validates the parameters. */
export async function ocfFindings(
  resource: OcfResource,
  isFirst: boolean,
  node: string,
  signal: AbortSignal,
): Promise<string[]> {
  const path = agentPath(resource);
  const flaw = await whyNotInstalled("resource agent", path);
  if (flaw !== null) return [flaw];
  const metadata = await readMetadata(resource, signal);
  const promotable = whyPromotable(resource, metadata);
  if (promotable !== null) return [promotable];
  if (needsPacemaker(resource)) {
    return [
      "the resource agent needs a running Pacemaker, so it does not work with bascule. Replace it " +
      "with a check or another kind of resource",
    ];
  }
  const known = metadata.parameters.map(({ name }) => name);
  const { parameters, parameterFiles } = resource;
  const given = Object.keys({ ...requiredDefaults(metadata), ...parameters, ...parameterFiles });
  const findings = given.filter((name) => !known.includes(name))
    .map((name) =>
      `the resource agent has no parameter ${name} (available: ${known.join(", ") || "none"})`
    );
  for (const { name, required } of metadata.parameters) {
    if (required && !given.includes(name)) {
      findings.push(`the resource agent requires the parameter ${name}`);
    }
  }
  if (isFirst && findings.length === 0) {
    const why = await new OcfKind(resource, idleContext(node)).whyInvalid(signal);
    if (why !== null) findings.push(why);
  }
  for (const action of ["start", "stop", "monitor"] as const) {
    const advised = metadata.timeouts[action] ?? 0;
    if (advised <= resource[`${action}Timeout`]) continue;
    const key = `${action}_timeout`;
    findings.push(`the resource agent recommends ${key} = "${formatDuration(advised)}" or more`);
  }
  return findings;
}
