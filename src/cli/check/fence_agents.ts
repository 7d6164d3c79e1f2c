/** Checks the fence agents of a configuration against their metadata. No device is contacted. */
import { parseXml, XmlElement } from "@rgrove/parse-xml";
import { metadataOf, runAgent } from "../../agent/fencing/fence_agent.ts";
import type { FenceAgent } from "../../config/types.ts";
import { didYouMean } from "../../config/syntax/suggest.ts";

/** Returns what is wrong with the way in which an installed agent is configured for `node`. */
export async function agentProblems(device: FenceAgent, node: string): Promise<string[]> {
  const signal = new AbortController().signal;
  let sections;
  try {
    sections = parseXml(await metadataOf(device, signal)).root?.children ?? [];
  } catch (error) {
    const reason = error instanceof Error ? error.message.split("\n")[0] : String(error);
    return [`${device.agent} is not a fence agent, because it has no valid metadata: ${reason}`];
  }
  const entries = sections.flatMap((each) => each instanceof XmlElement ? each.children : [])
    .filter((each) => each instanceof XmlElement);
  const named = (tag: string) =>
    entries.filter(({ name }) => name === tag).map(({ attributes }) => attributes);
  const actions = new Map(named("action").map((action) => [action["name"], action]));
  // Such an agent cuts a node off from its storage, and expects the node to undo that at boot.
  if (!actions.has("off") || actions.get("on")?.["automatic"] === "1") {
    return [`${device.agent} does not switch the power off, so the node would keep running`];
  }
  const known = named("parameter").map(({ name = "" }) => name);
  const unknown = Object.keys({ ...device.parameters, ...device.parameterFiles })
    .filter((name) => name !== "nodename" && !known.includes(name.replaceAll("-", "_")))
    .map((name) => `${device.agent} has no parameter ${name}${didYouMean(name, known)}`);
  if (unknown.length > 0 || !actions.has("validate-all")) return unknown;
  const { code, text } = await runAgent(device, "validate-all", { node, signal });
  return code === 0 ? [] : [text];
}

/** Returns a message for each parameter file that other users can read. */
export function exposedFiles({ parameterFiles }: FenceAgent): string[] {
  return Object.entries(parameterFiles).flatMap(([name, path]) => {
    try {
      const isOpen = ((Deno.statSync(path).mode ?? 0) & 0o007) !== 0;
      return isOpen
        ? [`any local user can access the ${name} in ${path}; run "chmod 600 ${path}"`]
        : [];
    } catch {
      // The validation reports a file that is missing.
      return [];
    }
  });
}
