/** The rows of the table of host checks that concern the resources of a group. */
import { runsPrograms } from "../../config/constraints/kind_traits.ts";
import { healthCommandOf } from "../../config/endpoint_types.ts";
import type { Config, ResourceConfig, VmResource } from "../../config/types.ts";
import { composeFindings } from "../compose/needs.ts";
import { findHeartbeatScript } from "../kinds/heartbeat.ts";
import { type Earlier, mayAppear, mayBringAnything } from "../preflight.ts";
import { missingPrograms } from "../process/program_needs.ts";
import { valueFilesOf } from "../value_files.ts";
import { checkLibvirt, hasLocalFile, readDefinition, type Storage } from "../vm/definition.ts";
import { flawsOf } from "../vm/flaws.ts";
import {
  addressFindings,
  containerFindings,
  exposure,
  initScriptFindings,
  mountFindings,
  runlevelFindings,
  unitFindings,
} from "./findings.ts";
import {
  DOUBTFUL,
  type HostCheck,
  ON_REQUEST,
  orRejection,
  type Places,
  REPEATED,
} from "./host_check.ts";
import { scriptsOf } from "./named_files.ts";
import { ocfFindings } from "./ocf_findings.ts";
import { type Known, startCheck, TIMEOUT_MS } from "./prerequisites.ts";

/** What the checks of a resource need to know about its group. */
export interface Surroundings extends Known {
  readonly config?: (Storage & Partial<Pick<Config, "groups">>) | undefined;
}

/** A check that goes beyond the refusal of a start. */
interface Row extends Pick<HostCheck, "name" | "places" | "timeout" | "run"> {
  /** It also runs if the start would be refused, because it cannot find the same fault. */
  readonly isIndependent?: true;
}

/**
 * Lists the checks for what would keep a resource from running on `node`, this machine, or let it run
 * when it should not.
 *
 * @param before the resources of its group that start earlier, and may provide its prerequisites
 */
export function resourceChecks(
  resource: ResourceConfig,
  before: Earlier,
  node: string,
  { config, ...known }: Surroundings,
): HostCheck[] {
  const needs = {
    paths: pathsOf(resource),
    resource: resource.id,
    software: runsPrograms(resource) && (known.group ?? false),
  };
  const start = { ...startCheck(resource, before, node, known), needs };
  // A guest's state counts as replicated only on the storage of its own group.
  const earlier = resource.kind === "vm" ? before : [...known.providers ?? [], ...before];
  const rows = [...ofKind(resource, earlier, node, config), ...ofAnyKind(resource, earlier, node)];
  const least = known.isInBackground ? TIMEOUT_MS.patient : TIMEOUT_MS.usual;
  return [
    start,
    ...rows.map(({ isIndependent, timeout = 0, run, ...row }) => ({
      ...row,
      about: start.about,
      needs: isIndependent ? needs : { ...needs, passed: start },
      timeout: Math.max(timeout, least),
      run: orRejection(run),
    })),
  ];
}

/** A Heartbeat script is searched for, so only its name is known until it has been copied. */
function pathsOf(resource: ResourceConfig): string[] {
  if (resource.kind === "mount") return [resource.path];
  return [...scriptsOf(resource), ...resource.kind === "heartbeat" ? [resource.script] : []];
}

function ofAnyKind(resource: ResourceConfig, earlier: Earlier, node: string): Row[] {
  const setting = resource.kind === "command" ? resource : {};
  const health = () => missingPrograms([healthCommandOf(resource)], earlier, setting);
  const secrets = [...new Set(Object.values(valueFilesOf(resource)))].map((file): Row => ({
    name: file,
    places: ON_REQUEST,
    isIndependent: true,
    run: async () => await mayAppear(file, earlier) ? [] : await exposure(file, node),
  }));
  return [{ name: "its health command", places: ON_REQUEST, run: health }, ...secrets];
}

function ofKind(
  resource: ResourceConfig,
  earlier: Earlier,
  node: string,
  config: Surroundings["config"],
): Row[] {
  const row = (name: string, places: Places, run: Row["run"], timeout = 0): Row => (
    { name, places, run, timeout }
  );
  const credentials = (file: string | undefined): Row => (
    { ...row("its credentials", REPEATED, () => exposure(file, node)), isIndependent: true }
  );
  const moves = () => canMove(resource, node, config);
  switch (resource.kind) {
    case "systemd":
      return [row("its unit", REPEATED, (signal) => unitFindings(resource, signal), 30_000)];
    case "lsb":
      return [
        row("its runlevels", REPEATED, () => runlevelFindings(resource.script.replace(/.*\//, ""))),
        row("its script", ON_REQUEST, (signal) => initScriptFindings(resource, signal), 20_000),
      ];
    case "heartbeat": {
      const isInit = () => findHeartbeatScript(resource).startsWith("/etc/init.d/");
      return [
        row("its runlevels", REPEATED, () => isInit() ? runlevelFindings(resource.script) : []),
      ];
    }
    case "ocf": {
      const run = (validates: boolean) => (signal: AbortSignal) =>
        ocfFindings(resource, validates, node, signal);
      // The validation of a resource agent may change the machine.
      return [
        row("its parameters", ON_REQUEST, run(earlier.length === 0), 20_000),
        row("its metadata", { inspection: "advice" }, run(false)),
      ];
    }
    case "compose": {
      const run = (signal: AbortSignal) => composeFindings(resource, earlier, moves(), signal);
      return [row("its project", DOUBTFUL, run, 60_000)];
    }
    case "container": {
      const run = (signal: AbortSignal) => containerFindings(resource, earlier, moves(), signal);
      return [row("its container", withDaemon(resource, earlier), run, 30_000)];
    }
    case "vm":
      return ofGuest(resource, earlier, config);
    case "mount":
      return [row("its paths", DOUBTFUL, () => mountFindings(resource, earlier))];
    case "ip":
      return [
        row("its interface", DOUBTFUL, () => addressFindings(resource, node)),
        credentials(resource.provider?.credentialsFile),
      ];
    case "external":
      return [credentials(resource.provider?.credentialsFile)];
    default:
      return [];
  }
}

function ofGuest(vm: VmResource, before: Earlier, storage: Storage | undefined): Row[] {
  const places = withDaemon(vm, before);
  const flaws = async (signal: AbortSignal) => {
    if (storage === undefined || !hasLocalFile(vm, before)) return [];
    // The test of the prerequisites reports a file that cannot be read.
    const domain = await readDefinition(vm).catch(() => null);
    return domain === null ? [] : await flawsOf(domain, { vm, before, storage }, signal);
  };
  return [
    { name: "its domain", places, isIndependent: true, run: flaws },
    { name: "libvirt", places, run: (signal) => checkLibvirt(vm, signal).then(() => []) },
  ];
}

/** An unattended request would start a daemon that only the group may start. */
function withDaemon({ kind }: ResourceConfig, earlier: Earlier): Places {
  const mayStartIt = earlier.some((each) => each.kind !== kind && mayBringAnything(each));
  return mayStartIt ? ON_REQUEST : DOUBTFUL;
}

/** A group with only one candidate, such as an instance, leaves no data behind. */
function canMove({ id }: ResourceConfig, node: string, config: Surroundings["config"]): boolean {
  return config?.groups?.find(({ candidates, resources }) =>
    candidates.includes(node) && resources.some((each) => each.id === id)
  )?.candidates.length !== 1;
}
