/**
 * Runs a standard fence agent, as the `fence-agents` package provides them. An agent reads one
 * `name=value` from each line of its standard input, so no value appears in its command line.
 *
 * @module
 */
import { readLineFile } from "../../os/disk/secret_file.ts";
import { basename } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import type { FenceAgent } from "../../config/types.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { runCommand } from "../../resource/process/child.ts";
import { isFalse, withoutFalseFlags } from "./fence_flags.ts";
import { standardName } from "../../config/values/fence_traits.ts";

/** How a run of an agent ended. `code` is null if it could not start or was killed. */
export interface AgentResult {
  readonly code: number | null;
  /** A description without secrets. */
  readonly text: string;
}

/** The circumstances of a run. */
export interface AgentCall {
  /** The node whose power the device controls. */
  readonly node: string;
  readonly signal: AbortSignal;
  /** Receives the agent's output, without secrets. */
  readonly onLine?: (line: string) => void;
}

/** The state of a fence device. A device that responds but cannot report a state counts as `on`. */
export type DeviceState = "on" | "off" | "failed";

/** The exit code of the action `status` for a node that is powered off. */
const STATUS_OFF = 2;
const SECRET_NAME = /pass|secret|token|key|community|_kg$|credential/i;
/** Python's warnings would otherwise be taken for the reason of a failure. */
const ENVIRONMENT = { PYTHONWARNINGS: "ignore", LC_ALL: "C.UTF-8" };

/** Names a device by its agent and, where it has them, its address and outlet. */
export function deviceName({ agent, parameters }: FenceAgent): string {
  const address = parameters["ip"] ?? parameters["ipaddr"];
  const plug = parameters["plug"] ?? parameters["port"];
  const where = [address, plug && `plug ${plug}`].filter((part) => part).join(", ");
  return basename(agent) + (where === "" ? "" : ` (${where})`);
}

/** The passwords that are written in the configuration file itself. */
function secretsOf({ parameters }: FenceAgent): string[] {
  return Object.entries(parameters).flatMap(([name, value]) =>
    SECRET_NAME.test(name) ? [value] : []
  );
}

/** Performs one action. It never rejects. */
export async function runAgent(
  device: FenceAgent,
  action: "off" | "on" | "status" | "monitor" | "validate-all",
  { node, signal, onLine }: AgentCall,
): Promise<AgentResult> {
  let hide = (text: string) => text;
  try {
    const fromFiles = await readParameterFiles(device);
    hide = hider([...Object.values(fromFiles), ...secretsOf(device)]);
    const given = { ...device.parameters, ...fromFiles };
    const metadata = Object.values(given).some(isFalse) ? (await describe(device, signal)).xml : "";
    // To fence_pve, nodename is the Proxmox host on which the guest runs.
    const target = standardName(device) === "pve" ? {} : { nodename: node };
    const values = { ...target, ...withoutFalseFlags(given, metadata), action };
    const input = Object.entries(values).map(([name, value]) => `${name}=${quoted(value)}\n`);
    // The first error is the cause. Further errors follow from it.
    let [reason, isError] = ["", false];
    const { code } = await withTimeout(device.timeout, (signal) =>
      runCommand({
        command: [device.agent],
        title: deviceName(device),
        environment: ENVIRONMENT,
        input: input.join(""),
        onLine: (line) => {
          if (line.trim() === "") return;
          const text = hide(line.replace(/^[\d-]+ [\d:,]+ [A-Z]+: /, ""));
          if (!isError) [reason, isError] = [text, / ERROR: /.test(line)];
          onLine?.(text);
        },
      }, signal), signal);
    const said = reason === "" ? "" : `: ${reason}`;
    return { code, text: `${deviceName(device)} exited with code ${code}${said}` };
  } catch (error) {
    return { code: null, text: hide(errorMessage(error)) };
  }
}

/** The XML in which an agent describes its parameters and actions. Rejects if the agent fails. */
export async function metadataOf(device: FenceAgent, signal: AbortSignal): Promise<string> {
  const { code, text, xml } = await describe(device, signal);
  if (code !== 0) throw new Error(text);
  return xml;
}

/** An agent of the administrator's own may have no metadata, and must still be able to fence. */
async function describe(device: FenceAgent, signal: AbortSignal) {
  const lines: string[] = [];
  const { code, text } = await withTimeout(device.timeout, (signal) =>
    runCommand({
      command: [device.agent],
      environment: ENVIRONMENT,
      input: "action=metadata\n",
      onLine: (line, from) => void (from === "stdout" && lines.push(line)),
    }, signal), signal);
  return { code, text, xml: lines.join("\n") };
}

/** Asks a device for the power state of its node, and changes nothing. */
export async function probeDevice(
  device: FenceAgent,
  call: AgentCall,
): Promise<{ readonly state: DeviceState; readonly detail: string }> {
  const { code, text } = await runAgent(device, "status", call);
  if (code === 0) return { state: "on", detail: "" };
  // An interpreter that cannot start the agent uses this exit code too.
  if (code === STATUS_OFF && /\boff\b/i.test(text)) return { state: "off", detail: "" };
  const metadata = code === null ? null : await metadataOf(device, call.signal).catch(() => null);
  if (metadata === null || /<action\s+name="status"/.test(metadata)) {
    return { state: "failed", detail: text };
  }
  const monitor = await runAgent(device, "monitor", call);
  return monitor.code === 0
    ? { state: "on", detail: "" }
    : { state: "failed", detail: monitor.text };
}

/** The files are read for every run, so a changed password needs no restart. */
async function readParameterFiles(device: FenceAgent): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for (const [name, path] of Object.entries(device.parameterFiles)) {
    const what = `the file ${path}, which holds the ${name} for ${deviceName(device)},`;
    values[name] = await readLineFile(path, what);
  }
  return values;
}

/** Agents remove the blanks around a value, and then one pair of quotation marks. */
function quoted(value: string): string {
  return /^".*"$|^\s|\s$/.test(value) ? `"${value}"` : value;
}

function hider(secrets: readonly string[]): (text: string) => string {
  const longestFirst = secrets.filter((each) => each !== "").sort((a, b) => b.length - a.length);
  return (text) => longestFirst.reduce((rest, secret) => rest.replaceAll(secret, "***"), text);
}
