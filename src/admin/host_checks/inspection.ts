/** The checks that a running agent repeats in a child process. See `src/agent/host/inspector.ts`. */
import { accessSync, constants } from "node:fs";
import type { InspectionOrder } from "../../agent/host/inspector.ts";
import { whyNoTls } from "../../agent/tls/tls_library.ts";
import { askAgent, hasSocket, statusIfRunning } from "../../api/client.ts";
import { volumesServedOn } from "../../config/constraints/shared.ts";
import { loadText } from "../../config/load.ts";
import { checkTlsFiles } from "../../config/secrets/tls_files.ts";
import { type PermissionProblem, permissionProblems } from "../../config/secrets/trust.ts";
import { isConfined } from "../../config/secrets/witness_account.ts";
import { nodeNamed, refuseFile } from "../../config/selection.ts";
import type { Config } from "../../config/types.ts";
import { namesIn } from "../../os/best_effort.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { Finding } from "../../protocol/config_hints.ts";
import { type HostCheck, REPEATED, runChecks, textsOf } from "../../resource/host/host_check.ts";
import { lowerPriority, openChannel } from "../../resource/process/job_channel.ts";
import { hasSystemd, showUnit, whyNoUnit } from "../../resource/systemd/systemctl.ts";
import { digestOf } from "../../status/notify/ledger.ts";
import { ScriptArguments } from "../../status/script_arguments.ts";
import { hostChecks } from "./check_host.ts";

const TIMEOUT_MS = 30_000;
const LIMITS = { findings: 100, characters: 1000 } as const;

/** Reads the order, carries it out, and exits. */
export async function serveInspection(): Promise<never> {
  lowerPriority();
  const { order, finish } = await openChannel<InspectionOrder, Finding[]>();
  return finish(await inspect(order));
}

/** Returns the findings, with the advice last. The name of a finding identifies its check. */
export async function inspect(order: InspectionOrder): Promise<Finding[]> {
  const { file, text, paths } = order;
  const loaded = loadText(text, file, paths);
  const config = loaded.config ?? refuseFile(file, loaded.problems);
  const node = nodeNamed(config.nodes, order.node);
  // A node that a push has removed runs until it is stopped.
  if (node === undefined) return [];
  // The agent hides the arguments too, but only after it has named each finding by a digest.
  const secrets = new ScriptArguments().learn(config);
  const tables = [
    { checks: restartChecks(config, order), fault: "agent-cannot-start" },
    { checks: hostChecks(config, node, true), fault: "host-check-failed" },
    { checks: fileChecks(config, order), fault: "host-check-failed" },
  ];
  const found: Finding[] = [];
  for (const { checks, fault } of tables) {
    const counts = new Map<HostCheck, number>();
    for await (const { check, outcome, text } of runChecks(checks, "inspection")) {
      if (outcome === "passed") continue;
      counts.set(check, (counts.get(check) ?? 0) + 1);
      const name = secrets.hide(`${check.about ?? ""}${check.name} ${counts.get(check)}`);
      found.push({
        code: { fault, advice: "host-advice", unknown: "host-unchecked" }[outcome],
        name: digestOf(name),
        detail: secrets.hide(text).slice(0, LIMITS.characters),
        ...(outcome === "fault" && check.refuses !== undefined && { values: [check.refuses] }),
      });
    }
  }
  const rank = ({ code }: Finding) => Number(code === "host-advice");
  return found.sort((a, b) => rank(a) - rank(b)).slice(0, LIMITS.findings);
}

/** The rows for what the next start of the agent needs. */
function restartChecks(config: Config, order: InspectionOrder): HostCheck[] {
  const { node, program, service } = order;
  const files = () => [
    ...having("error", trustProblems(order)),
    whyNoTls(config, node),
    program === undefined ? null : whyNotExecutable(program),
  ];
  const places = { inspection: "fault" } as const;
  return [
    { name: "the agent's files", places, run: files },
    serviceCheck(service),
  ];
}

function serviceCheck(service: string | undefined): HostCheck {
  const run = async () => [await whyNotAtBoot(service)];
  return { name: "the agent's service", places: REPEATED, run };
}

/** The rows for the files that `bascule check` examines together with the configuration. */
function fileChecks(config: Config, order: InspectionOrder): HostCheck[] {
  const used = volumesServedOn(config, order.node).flatMap(({ export: { tcp } }) => tcp?.tls ?? []);
  const distinct = new Map(used.map((files) => [JSON.stringify(files), files]));
  const tls = [...distinct.values()].flatMap((files) => checkTlsFiles(files, new Date()));
  const warnings = () => having("warning", [...trustProblems(order), ...tls]);
  return [
    { name: "the TLS files", places: { inspection: "fault" }, run: () => having("error", tls) },
    { name: "the files", places: { inspection: "advice" }, run: warnings },
  ];
}

function trustProblems({ file, paths }: InspectionOrder): PermissionProblem[] {
  return permissionProblems({
    "the configuration": file,
    "the agent's state": paths.state,
    "the agent's sockets": paths.runtime,
  });
}

function having(wanted: string, problems: readonly PermissionProblem[]): string[] {
  return problems.filter(({ severity }) => severity === wanted).map(({ text }) => text);
}

function whyNotExecutable(program: string): string | null {
  try {
    accessSync(program, constants.X_OK);
    return null;
  } catch {
    return `${program} is missing or is not executable. Install bascule again`;
  }
}

/** The reason why the next boot would not start the agent's service, or null. */
async function whyNotAtBoot(service: string | undefined): Promise<string | null> {
  if (service === undefined) return null;
  const disabled = `${service} is not enabled, so the agent does not start at boot. Run`;
  if (!service.endsWith(".service")) {
    const isAdded = namesIn("/etc/runlevels").some((level) =>
      namesIn(`/etc/runlevels/${level}`).includes(service)
    );
    return isAdded ? null : `${disabled} "rc-update add ${service} default"`;
  }
  if (!hasSystemd()) return null;
  // Unlike the unit's properties, this reflects changes that systemd has not reloaded.
  const { stdout } = await runToEnd(["systemctl", "is-enabled", "--", service], TIMEOUT_MS);
  const state = stdout.trim();
  if (["disabled", "enabled-runtime", "linked"].includes(state)) {
    return `${disabled} "systemctl enable ${service}"`;
  }
  // Without privileges, systemd can be asked only through D-Bus, which is optional.
  if (isConfined()) return whyNoUnit(service, state);
  const { LoadState } = await withTimeout(TIMEOUT_MS, (signal) => showUnit(service, signal));
  return whyNoUnit(service, state) ?? whyNoUnit(service, LoadState);
}

/**
 * The findings for `check --host` that need the running agent. It also makes the agent repeat its
 * inspection, so that a corrected fault is no longer reported.
 */
export async function agentFindings(
  { paths: { runtime }, cluster }: Config,
  node: string,
): Promise<Record<"errors" | "warnings", string[]>> {
  const status = hasSocket(runtime) ? await statusIfRunning(runtime) : null;
  if (status?.host === undefined || status.node !== node || status.cluster !== cluster.name) {
    return { errors: [], warnings: [] };
  }
  const { findings, service } = status.host;
  // The agent may be stopping.
  await askAgent(runtime, "POST", "/v1/command", { type: "inspect" }).catch(() => {});
  const gates = status.groups.flatMap(({ missingGates = [] }) => missingGates)
    .map((unit) => `the start gate of ${unit} is missing or has no effect. Run "bascule apply"`);
  const isRepeated = ({ code, name }: Finding) =>
    ["host-check-failed", "host-advice"].includes(code) ||
    code === "agent-cannot-start" && name !== "key" && name !== "host-name";
  // These may have been corrected a moment ago.
  const reported = findings.filter((each) => !isRepeated(each))
    .map(({ detail }) => `the agent reports: ${detail}`);
  const atBoot = await Array.fromAsync(runChecks([serviceCheck(service)], "command"));
  return {
    errors: [...textsOf(atBoot, "fault"), ...gates],
    warnings: [...textsOf(atBoot, "unknown"), ...reported],
  };
}
