/** Finds the groups in which a service could hang without any effect on the verdict. */
import { needsAnswer } from "../../base/service_protocols.ts";
import { endpointsOf } from "../endpoint_types.ts";
import type { GroupConfig, ResourceConfig } from "../types.ts";
import { providesStorage, runsPrograms } from "./kind_traits.ts";

/** These kinds may bring a test of the application with them, which the configuration does not show. */
const SELF_TESTING: readonly ResourceConfig["kind"][] = ["ocf", "container", "compose", "command"];

/** Whether a resource has a `health` test that shows more than an open port. */
export function isAskedByHealth(resource: ResourceConfig): boolean {
  const test = resource.healthCheck;
  if (resource.kind === "process" && resource.health !== undefined) return true;
  return test !== undefined && ("command" in test || needsAnswer(test.url));
}

/** Whether a group has a service, and neither a health check nor an endpoint that needs its answer. */
export function missesHangs({ resources, endpoint, checks }: GroupConfig): boolean {
  const isAsked = (each: ResourceConfig) =>
    isAskedByHealth(each) || SELF_TESTING.includes(each.kind) && each.monitorInterval > 0;
  return resources.some((each) => runsPrograms(each) && !providesStorage(each)) &&
    !resources.some(isAsked) && checks === undefined &&
    !endpointsOf(endpoint).some(({ url }) => needsAnswer(url));
}
