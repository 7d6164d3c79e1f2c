/** The checks that a running agent repeats in a child process. See `src/agent/host/inspector.ts`. */
import { accessSync, constants } from "node:fs";
import type { InspectionOrder } from "../../agent/host/inspector.ts";
import { whyNoTls } from "../../agent/tls/tls_library.ts";
import { askAgent, hasSocket, statusIfRunning } from "../../api/client.ts";
import { volumesServedOn } from "../../config/constraints/shared.ts";
import { loadText } from "../../config/load.ts";
import { checkTlsFiles } from "../../config/secrets/tls_files.ts";
import { permissionProblems } from "../../config/secrets/trust.ts";
import { isConfined } from "../../config/secrets/witness_account.ts";
import { nodeNamed, refuseFile } from "../../config/selection.ts";
import type { Config } from "../../config/types.ts";
import { namesIn } from "../../os/best_effort.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { Finding } from "../../protocol/config_hints.ts";
import { routineFindings } from "../../resource/host/findings.ts";
import { providersOf } from "../../resource/preflight.ts";
import { lowerPriority, openChannel, sendLine } from "../../resource/process/job_channel.ts";
import { hasSystemd, showUnit, whyNoUnit } from "../../resource/systemd/systemctl.ts";
import { ScriptArguments } from "../../status/script_arguments.ts";
import { machineFindings } from "./check_host.ts";
import { platformWarnings } from "./platform/platform.ts";

type Code = "agent-cannot-start" | "host-check-failed" | "host-advice";

const TIMEOUT_MS = 30_000;
const LIMITS = { findings: 100, characters: 1000 } as const;

/** Reads the order, carries it out, and exits. */
export async function serveInspection(): Promise<never> {
  lowerPriority();
  const { order, finish } = await openChannel<InspectionOrder, Finding[]>();
  return finish(await inspect(order));
}

/** Answers an agent of version 0.4.0, which runs the installed executable instead of its own. */
export async function answerOlderAgent(): Promise<never> {
  lowerPriority();
  sendLine(await inspect(await new Response(Deno.stdin.readable).json()));
  Deno.exit(0);
}

/** Returns the findings, with the advice last. The name of a finding identifies its check. */
export async function inspect(order: InspectionOrder): Promise<Finding[]> {
  const { file, text, paths, service, program } = order;
  const loaded = loadText(text, file, paths);
  const config = loaded.config ?? refuseFile(file, loaded.problems);
  const node = nodeNamed(config.nodes, order.node);
  // A node that a push has removed runs until it is stopped.
  if (node === undefined) return [];
  const trust = permissionProblems({
    "the configuration": file,
    "the agent's state": paths.state,
    "the agent's sockets": paths.runtime,
  });
  const tls = volumesServedOn(config, node.name).flatMap((volume) => volume.export.tcp?.tls ?? [])
    .flatMap((files) => checkTlsFiles(files, new Date()));
  const texts = (all: typeof trust, wanted: string) =>
    all.filter(({ severity }) => severity === wanted).map(({ text }) => text);
  const found = [
    ...named("agent-cannot-start", "files", [
      ...texts(trust, "error"),
      whyNoTls(config, node.name),
      program === undefined ? null : whyNotExecutable(program),
    ]),
    ...named("agent-cannot-start", "service", [await whyNotAtBoot(service)]),
    ...named("host-check-failed", "machine", await machineFindings(config, node)),
    ...named("host-check-failed", "tls", texts(tls, "error")),
    ...await groupFindings(config, node.name),
    ...named("host-advice", "files", texts([...trust, ...tls], "warning")),
    ...named("host-advice", "platform", await platformWarnings(config, node)),
  ];
  const rank = ({ code }: Finding) => Number(code === "host-advice");
  return found.sort((a, b) => rank(a) - rank(b)).slice(0, LIMITS.findings);
}

function named(code: Code, check: string, texts: readonly (string | null)[]): Finding[] {
  return [...new Set(texts)].filter((text) => text !== null)
    .map((text, at) => ({
      code,
      name: `${check} ${at}`,
      detail: text.slice(0, LIMITS.characters),
    }));
}

async function groupFindings(config: Config, node: string): Promise<Finding[]> {
  const found: Finding[] = [];
  // The agent hides the arguments too, but only after it has named each finding by a digest.
  const secrets = new ScriptArguments().learn(config);
  for (const { name, candidates, resources } of config.groups) {
    if (!candidates.includes(node)) continue;
    const providers = providersOf(config.groups, name, node);
    for (const [index, resource] of resources.entries()) {
      const before = resources.slice(0, index);
      const { refusal, faults, advice } = await routineFindings(
        resource,
        before,
        node,
        config,
        providers,
      );
      const of = (code: Code, check: string, texts: readonly string[]) =>
        named(
          code,
          `${check} ${name} ${index}`,
          texts.map((text) => secrets.hide(`groups.${name}: ${resource.id}: on ${node}, ${text}`)),
        );
      found.push(
        ...of("host-check-failed", "start", refusal ? [refusal] : []).map((each) => ({
          ...each,
          values: [name],
        })),
        ...of("host-check-failed", "resource", faults),
        ...of("host-advice", "resource", advice),
      );
    }
  }
  return found;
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
  const atBoot = await whyNotAtBoot(service).catch(({ message }: Error) => message);
  return {
    errors: [...atBoot ? [atBoot] : [], ...gates],
    // These may have been corrected a moment ago.
    warnings: findings.filter((each) => !isRepeated(each)).map(({ detail }) =>
      `the agent reports: ${detail}`
    ),
  };
}
