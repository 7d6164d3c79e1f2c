/** Inspects, starts and stops the agent's service under systemd or OpenRC. */
import { DEFAULT_CONFIG_FILE, readText } from "../../../config/file.ts";
import { nodeOfHost } from "../../../config/selection.ts";
import type { Config } from "../../../config/types.ts";
import { hasSystemd } from "../../../resource/systemd/systemctl.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import type { HostFacts } from "../facts.ts";
import { isStandalone, runProgram, syncFileSystem } from "./programs.ts";
import { stateOfUnit } from "./services.ts";

/** The agent's service under OpenRC. */
export const OPENRC_SCRIPT = "/etc/init.d/bascule";
const MANUALLY = 'Use "bascule config push", and start or restart the agent yourself';

const COMMANDS = {
  systemd: {
    enable: ["systemctl", "enable", "bascule"],
    disable: ["systemctl", "disable", "bascule"],
    run: (verb: string) => ["systemctl", verb, "bascule"],
  },
  OpenRC: {
    enable: ["rc-update", "add", "bascule", "default"],
    // "rc-update del" fails for a service that is already disabled.
    disable: ["sh", "-c", "rm -f /etc/runlevels/*/bascule"],
    run: (verb: string) => ["rc-service", "bascule", verb],
  },
};

const exists = (path: string) => statIfExists(path) !== undefined;

/** The service manager that has booted this machine, or null if it is not supported. */
export function serviceManager(): keyof typeof COMMANDS | null {
  return hasSystemd() ? "systemd" : exists("/run/openrc/softlevel") ? "OpenRC" : null;
}

/** The state of the OpenRC service in the terms of systemd. */
function stateOfScript(): Record<"LoadState" | "ActiveState" | "ExecStart", string> {
  const text = [OPENRC_SCRIPT, "/etc/conf.d/bascule"].map((path) => readText(path)).join("\n");
  return {
    LoadState: exists(OPENRC_SCRIPT) ? "loaded" : "not-found",
    ActiveState: exists("/run/openrc/started/bascule") ? "active" : "inactive",
    ExecStart: text.replace(/^\s*#.*/gm, ""),
  };
}

/** The text that holds the command of the agent's service, or null if there is no service. */
export async function serviceCommand(): Promise<string | null> {
  const { LoadState, ExecStart } = hasSystemd()
    ? await stateOfUnit("bascule.service")
    : stateOfScript();
  return LoadState === "not-found" ? null : ExecStart;
}

/** Finds out whether the service would start an agent for this node with this file. */
export async function inspectAgentService(
  { file, nodes }: Config,
  node: string,
  isAgentRunning: boolean,
): Promise<Pick<HostFacts, "service" | "unstartable">> {
  const manager = serviceManager();
  if (manager === null) {
    return { service: "manual", unstartable: `neither systemd nor OpenRC is running. ${MANUALLY}` };
  }
  const { LoadState, ExecStart, ActiveState } = manager === "systemd"
    ? await stateOfUnit("bascule.service")
    : stateOfScript();
  const isInstalled = LoadState !== "not-found";
  const reasons = [
    isAgentRunning && ActiveState === "inactive" &&
    `the agent was not started by the service bascule. ${MANUALLY}`,
    !isAgentRunning && ActiveState === "active" &&
    "the service bascule is active, but paths.runtime has no agent. Check its log and [paths]",
    !exists(file) && exists("/etc/bascule/witness") &&
    `the machine is the witness of several clusters. ${MANUALLY}`,
    isInstalled && LoadState !== "loaded" &&
    `bascule.service cannot be loaded (${LoadState}). See "systemctl status bascule"`,
    !isInstalled && !isStandalone() &&
    "a node needs a package of bascule or the standalone executable. Install one of them",
    isInstalled && file !== DEFAULT_CONFIG_FILE && !ExecStart.includes(file) &&
    `the service bascule does not use ${file}. Add --config to its command`,
    nodeOfHost(nodes, Deno.hostname())?.name !== node && !ExecStart.includes("--node") &&
    `the host name is ${Deno.hostname()}. Change it to ${node}`,
  ];
  return {
    service: isInstalled ? "installed" : "missing",
    unstartable: reasons.find((each) => each !== false) ?? null,
  };
}

/** A start or stop also applies to later boots. Does nothing without a service manager. */
export async function controlAgent(verb: "start" | "stop" | "restart"): Promise<void> {
  const manager = serviceManager();
  if (manager === null) return;
  const { enable, disable, run } = COMMANDS[manager];
  if (verb !== "restart") {
    await runProgram(...verb === "start" ? enable : disable);
    await syncFileSystem("/etc");
  }
  await runProgram(...run(verb));
}
