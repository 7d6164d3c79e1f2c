/** Replaces the executable that `bascule apply` has installed by the one that runs the session. */
import meta from "../../../../deno.json" with { type: "json" };
import type { Config } from "../../../config/types.ts";
import { tryRemove } from "../../../os/best_effort.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { runToEnd } from "../../../os/process/run_program.ts";
import type { StatusDocument } from "../../../status/types.ts";
import { siblingPath } from "../../../os/disk/sibling_path.ts";
import type { UpgradeFacts } from "../facts.ts";
import { PROGRAM } from "../requests.ts";
import { serviceCommand } from "./agent_service.ts";
import { installProgram } from "./installation.ts";
import { recall, remember } from "./memory.ts";

const TIMEOUT_MS = 120_000;

/** Compares the installed executable and the running agent with this program. */
export async function inspectUpgrade(
  config: Config,
  status: StatusDocument | null,
): Promise<UpgradeFacts> {
  const command = await serviceCommand();
  const isOurs = statIfExists(PROGRAM) !== undefined && (command?.includes(PROGRAM) ?? true);
  const { outcome } = await runToEnd(["cmp", "-s", PROGRAM, Deno.execPath()], TIMEOUT_MS);
  // Two builds can have the same version, so the agent that ran during the installation is recorded.
  const isStale = status !== null &&
    (status.version !== meta.version || status.incarnation === recall<number>(config, "upgraded"));
  return { isOurs, differs: outcome !== "succeeded", isStale, version: meta.version };
}

/** The previous executable stays beside the new one as a hidden file. */
export function upgradeProgram(config: Config, status: StatusDocument | null): void {
  remember(config, "upgraded", status?.incarnation ?? null);
  tryRemove(siblingPath(PROGRAM, "old"));
  Deno.linkSync(PROGRAM, siblingPath(PROGRAM, "old"));
  installProgram();
}
