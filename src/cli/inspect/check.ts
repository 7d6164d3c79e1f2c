/**
 * `bascule check`: reports every error in a configuration with its line and a suggested fix, and
 * lists the checks that could not be made on this machine.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { whyNoTls } from "../../agent/tls/tls_library.ts";
import { checkKeyFile } from "../../config/secrets/key_file.ts";
import { loadConfig } from "../../config/load.ts";
import { whyTooLarge } from "../../config/sections/heartbeat_size.ts";
import { formatProblem } from "../../config/syntax/problem.ts";
import { checkTlsFiles } from "../../config/secrets/tls_files.ts";
import { type PermissionProblem, permissionProblems } from "../../config/secrets/trust.ts";
import { belongsToWitness, witnessIds } from "../../config/secrets/witness_account.ts";
import { accountNotes } from "../../admin/witness_account/notes.ts";
import type { Config } from "../../config/types.ts";
import { whyNoNbdModule } from "../../resource/host/nbd_module.ts";
import { count } from "../../base/format.ts";
import { checkHost } from "../../admin/host_checks/check_host.ts";
import { agentFindings } from "../../admin/host_checks/inspection.ts";
import { writtenName } from "../../config/constraints/instances.ts";
import { isPrimaryGroup } from "../../config/constraints/shared.ts";
import { lockNotes } from "../../config/groups/cluster_mounts.ts";
import { mailNotes } from "../../admin/host_checks/mail_notes.ts";
import { restrictionsOf } from "../../admin/host_checks/system_programs.ts";
import { textsOf } from "../../resource/host/host_check.ts";
import { defineCommand } from "../base/command.ts";
import { EXIT } from "../../base/exit.ts";
import { isDemoMachine } from "../../os/demo_machine.ts";
import { findLocalNode, localNode } from "../../config/selection.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { checkApplied } from "./applied_file.ts";

export const checkCommand = defineCommand(
  "check",
  {
    brief: message`Check the configuration file, the key file and the TLS files.`,
    description:
      `On a node of the cluster, this command also warns about missing prerequisites, such as
      addresses, disks and programs. The exit code is 2 if there are errors, and 0 if there are only
      warnings.`,
  },
  object({
    host: optional(option("--host", {
      description:
        message`Treat missing prerequisites as errors. Use this on a node before you start its agent.`,
    })),
    applied: option("--applied", {
      description:
        message`Only check that the local agent runs the configuration that is in the file. The exit code is 3 if it does not.`,
    }),
  }),
  (options) => options.applied ? checkApplied(options) : runCheck(options),
);

/**
 * Returns exit code 2 if there are errors, and otherwise 0, even with warnings. With `--host`,
 * missing prerequisites count as errors.
 */
export async function runCheck(
  options: GlobalOptions & { readonly host?: boolean | undefined },
): Promise<number> {
  if (options.host && isDemoMachine()) {
    printError("note: the nodes of the demo are simulated, so this machine is not checked");
    return await runCheck({ ...options, host: false });
  }
  const { config, problems } = loadConfig(options.config, options.paths);
  for (const problem of problems) printError(formatProblem(options.config, problem));
  if (config === undefined) {
    const errors = problems.filter((problem) => problem.severity === "error").length;
    printError(`${options.config}: ${count(errors, "error")}; the key file was not checked`);
    // Report a missing nbd module even without a valid configuration, before the user prepares
    // disks.
    const noNbd = options.host ? whyNoNbdModule() : null;
    if (noNbd !== null) printError(`warning: this machine cannot mount volumes, because ${noNbd}`);
    return EXIT.usage;
  }
  if (whyTooLarge(config) !== null) {
    printError(`${options.config}: the cluster exceeds its limits; the key file was not checked`);
    return EXIT.usage;
  }
  if (options.host || options.node !== undefined) localNode(config, options);
  const trust = trustProblems(config, options);
  for (const { severity, text } of trust) {
    printError(severity === "error" ? text : `warning: ${text}`);
  }
  if (trust.some(({ severity }) => severity === "error")) return EXIT.usage;
  const hasKeys = reportKeyFile(config.cluster.keyFile, options.host === true) &&
    reportTls(config, options);
  // A new node has no key yet, and --host still reports everything else that it is missing.
  if (!hasKeys && !options.host) return EXIT.usage;
  const withAdvice = options.host === true;
  const results = await checkHost(config, findLocalNode(config, options), { withAdvice });
  const lacks = textsOf(results, "fault");
  if (options.host) {
    const { errors, warnings } = await agentFindings(config, localNode(config, options).name);
    lacks.push(...errors);
    for (const text of warnings) printError(`warning: ${text}`);
  }
  for (const text of lacks) printError(options.host ? text : `warning: ${text}`);
  const notes = options.host ? restrictionsOf(config, localNode(config, options).name) : [];
  if (options.host) notes.push(...await mailNotes(config, localNode(config, options).name));
  notes.push(...lockNotes(config.groups));
  for (const text of notes) printError(`note: ${text}`);
  for (const text of textsOf(results, "advice", "unknown")) printError(`warning: ${text}`);
  const node = findLocalNode(config, options);
  for (const line of node ? await accountNotes(config, node, withAdvice) : []) printError(line);
  if (!hasKeys) return EXIT.usage;
  if (options.host && lacks.length > 0) {
    printError(`${options.config}: valid, but this machine has ${count(lacks.length, "problem")}`);
    return EXIT.usage;
  }
  printLine(`${options.config}: valid; ${summary(config)}`);
  return EXIT.done;
}

function trustProblems(config: Config, options: GlobalOptions): PermissionProblem[] {
  const [node, { state, runtime }] = [findLocalNode(config, options), config.paths];
  const directories = node ? { "the agent's state": state, "the agent's sockets": runtime } : {};
  const isConfined = node?.witness && belongsToWitness(state);
  return [
    ...permissionProblems({ "the configuration": options.config }),
    ...permissionProblems(directories, isConfined ? witnessIds()?.uid : undefined),
  ];
}

/**
 * Prints the problems of the key file. Returns false if it is unusable, or missing but `needed`.
 */
function reportKeyFile(path: string, needed: boolean): boolean {
  const check = checkKeyFile(path);
  switch (check.state) {
    case "good":
      return true;
    case "absent":
      printError(
        `${needed ? "" : "warning: "}key file ${path} does not exist. Copy it from another node. ` +
          `For a new cluster, create it with "bascule config key ${path}"`,
      );
      return !needed;
    case "unchecked":
      printError(
        `warning: key file ${path} was not checked (${check.why}). Run this command as root`,
      );
      return true;
    case "bad":
      for (const problem of check.problems) printError(formatProblem(path, problem));
      return false;
  }
}

/**
 * Prints the problems of the library and the files that TLS exports need. Returns false if any of
 * them is unusable on this machine.
 */
function reportTls(config: Config, options: GlobalOptions): boolean {
  const all = config.volumes.flatMap((volume) => volume.export.tcp?.tls ?? []);
  const distinct = new Map(all.map((tls) => [JSON.stringify(tls), tls]));
  const findings = [...distinct.values()].flatMap((tls) => checkTlsFiles(tls, new Date()));
  const node = findLocalNode(config, options)?.name;
  const missing = whyNoTls(config, node);
  if (missing !== null) {
    findings.push({ severity: node === undefined ? "warning" : "error", text: missing });
  }
  for (const { severity, text } of findings) {
    printError(severity === "warning" ? `warning: ${text}` : text);
  }
  return findings.every(({ severity }) => severity === "warning");
}

function summary(config: Config): string {
  const generated = config.groups.map(({ name }) => name);
  const written = new Set(generated.filter((name) => !isPrimaryGroup(name)).map(writtenName));
  const parts = [
    count(config.nodes.length, "node"),
    count(config.volumes.length, "volume"),
    count(written.size, "group"),
  ];
  return `cluster ${config.cluster.name}, ${parts.join(", ")}, hash ${config.hash.slice(0, 12)}`;
}
