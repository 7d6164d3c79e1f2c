/** An agent of version 0.5.0 or older does not notice that its executable has been replaced. */
import { namesIn, readTextOrEmpty } from "../../os/best_effort.ts";
import { launcherProgram } from "../../resource/process/launcher.ts";
import { findProgram } from "../../resource/process/program.ts";
import { outdatedAgent } from "../../status/health/agent_problems.ts";
import { judged, reportedHealth } from "../../status/health/health.ts";
import type { ClusterHealth } from "../../status/health_types.ts";
import type { StatusDocument } from "../../status/types.ts";
import { VERSION } from "./version.ts";

/** The health that the agent reports, with the problem that it cannot see. */
export function healthOfOlderAgent(document: StatusDocument): ClusterHealth {
  const { node, quorum, version = "0.1", host } = document;
  const health = reportedHealth(document);
  if (version === VERSION || launcherProgram() === null) return health;
  // A new executable may also have been downloaded without being installed.
  if (!namesIn("/proc").some(isAgentFromOwnPath)) return health;
  const detail = `The agent has version ${version}, and ${Deno.execPath()} has version ${VERSION}`;
  const found = outdatedAgent(quorum, { node, detail, values: [host?.service ?? ""] });
  return { ...health, ...judged([...health.problems, found]) };
}

function isAgentFromOwnPath(pid: string): boolean {
  const [program = "", ...words] = readTextOrEmpty(`/proc/${pid}/cmdline`).split("\0");
  if (!words.includes("run")) return false;
  try {
    return Deno.realPathSync(findProgram(program, Deno.env.get("PATH") ?? "")) === Deno.execPath();
  } catch {
    return false;
  }
}
