/** Checks the fence agents of a configuration against their metadata. No device is contacted. */
import { parseXml, XmlElement } from "@rgrove/parse-xml";
import { metadataOf, runAgent } from "../../agent/fencing/fence_agent.ts";
import { devicesOf, type FenceAgent, type FenceMethod } from "../../config/types.ts";
import { didYouMean } from "../../config/syntax/suggest.ts";
import { standardName, whyUnusable } from "../../config/values/fence_traits.ts";
import { isTrue, normalName } from "../../agent/fencing/fence_flags.ts";

/** Flags with which an agent reports success while the machine may still be running. */
const PREMATURE = ["network_fencing", "earlyexit"];
const SBD_PID_FILE = "/run/sbd.pid";

/** Returns what is wrong with the fence methods of one node, whether or not they are installed. */
export function methodProblems(methods: readonly FenceMethod[]): string[] {
  const problems = methods.flatMap((method) => whyUnusable(method) ?? []);
  const needsCrash = (method: FenceMethod) =>
    devicesOf(method).some((device) => "agent" in device && standardName(device) === "kdump");
  if (methods.length > 0 && methods.every(needsCrash)) {
    problems.push(
      "fence_kdump succeeds only after a kernel crash. Add a method that switches the power off",
    );
  }
  return problems;
}

/** Returns what is wrong with the way in which an installed agent is configured for `node`. */
export async function agentProblems(
  device: FenceAgent,
  node: string,
  signal = new AbortController().signal,
): Promise<string[]> {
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
  // An agent whose "on" action is automatic only cuts a node off from its storage until it boots.
  if (!actions.has("off") || actions.get("on")?.["automatic"] === "1") {
    return [`${device.agent} does not switch the power off, so the node would keep running`];
  }
  const known = named("parameter").map(({ name = "" }) => name);
  const unknown = Object.keys({ ...device.parameters, ...device.parameterFiles })
    .filter((name) => name !== "nodename" && !known.includes(normalName(name)))
    .map((name) => `${device.agent} has no parameter ${name}${didYouMean(name, known)}`);
  const problems = [...unknown, ...await pitfallsOf(device)];
  if (device.action === "reboot" && !actions.has("on")) {
    problems.push(`${device.agent} cannot switch the power on. Remove action = "reboot"`);
  }
  if (problems.length > 0 || !actions.has("validate-all")) return problems;
  const { code, text } = await runAgent(device, "validate-all", { node, signal });
  return code === 0 ? [] : [text];
}

/** Finds the parameter mistakes that a fence agent's own validation does not detect. */
async function pitfallsOf(device: FenceAgent): Promise<string[]> {
  const given = new Map(
    Object.entries({ ...device.parameters, ...device.parameterFiles })
      .map(([name, value]) => [normalName(name), value]),
  );
  const found = PREMATURE.filter((flag) => isTrue(given.get(flag))).map((flag) =>
    `with ${flag}, ${device.agent} reports success before the power is off. Remove ${flag}`
  );
  const name = standardName(device);
  const hasHost = given.get("pve_node") || given.get("nodename") ||
    isTrue(given.get("pve_node_auto"));
  if (name === "pve" && !hasHost) {
    found.push(
      `${device.agent} must know the Proxmox host of the guest. Set pve_node_auto = true or pve_node`,
    );
  }
  if (name === "sbd" && !await Deno.stat(SBD_PID_FILE).catch(() => null)) {
    found.push(
      `${device.agent} also reports success for a node on which the sbd daemon does not run, and ` +
        `${SBD_PID_FILE} does not exist. Run sbd with a watchdog on every data node, or use a power fence`,
    );
  }
  return found;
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
