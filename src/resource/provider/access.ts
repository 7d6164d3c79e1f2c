/** A node's access to the provider of one address, and the result of its last test. */
import { errorMessage } from "../../base/errors.ts";
import type { ProvidedResource } from "../../config/resource_types.ts";
import { canonical } from "../../config/syntax/canonical.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import type { ResourceContext } from "../kind.ts";
import { type ProviderApi, Refusal } from "./api.ts";
import { awsApi } from "./aws.ts";
import { commandApi } from "./commands.ts";
import { HetznerApi } from "./hetzner.ts";

/** A test that fails within this many milliseconds is repeated once before it is reported. */
const QUICK_MS = 2000;
const UNANSWERED = "it has not answered yet";

interface Test {
  running?: Promise<void> | undefined;
  endedAt: number;
  failure: string | null;
}

/** A test may outlast its caller, whose successor then gets the result. */
const tests = new Map<string, Test>();

/** Returns the operations of a resource's provider. */
export function apiOf(resource: ProvidedResource, context: ResourceContext): ProviderApi {
  const { provider, address } = resource;
  switch (provider.kind) {
    case "hetzner":
      return new HetznerApi(provider, address, context.node);
    case "aws":
      return awsApi(provider, resource, context.node);
    case "command":
      return commandApi(provider, resource, context);
  }
}

/** Returns why this node could not claim the address, or null, within `patience` milliseconds. */
export async function whyNoAccess(
  resource: ProvidedResource,
  context: ResourceContext,
  patience: number,
): Promise<string | null> {
  const key = canonical([context.node, resource]);
  const test = tests.get(key) ?? { endedAt: -Infinity, failure: UNANSWERED };
  tests.set(key, test);
  const api = apiOf(resource, context);
  if (context.isBeforeMove || runningMs() - test.endedAt >= (api.spacing?.() ?? 0)) {
    test.running ??= failureOf(api).then((failure) => {
      Object.assign(test, { failure, endedAt: runningMs(), running: undefined });
    });
  }
  await waitAtMost(patience, test.running);
  const failure = context.isBeforeMove && test.running ? UNANSWERED : test.failure;
  return failure && `provider ${resource.provider.name}: ${failure}`;
}

async function failureOf(api: ProviderApi, mayRepeat = true): Promise<string | null> {
  const [began, call] = [runningMs(), { signal: new AbortController().signal }];
  try {
    await api.holder(call);
    await api.verify(call);
    return null;
  } catch (error) {
    const isFinal = !mayRepeat || error instanceof Refusal || runningMs() - began > QUICK_MS;
    return isFinal ? errorMessage(error) : await failureOf(api, false);
  }
}
