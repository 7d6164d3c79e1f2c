/**
 * Describes the services of a new group on its origin. It observes and scans them as the agents will,
 * so that a node with everything in the blueprint has no difference to report.
 */
import { dirname, resolve } from "node:path";
import { errorMessage } from "../../../../base/errors.ts";
import { mountPointOf } from "../../../../config/constraints/kind_traits.ts";
import type { Config, GroupConfig } from "../../../../config/types.ts";
import { statIfExists } from "../../../../os/disk/file_errors.ts";
import { listeningSockets } from "../../../../os/net/listeners.ts";
import { cgroupDirectory, pidsBelow } from "../../../../os/process/cgroup.ts";
import { executableOf, identityOf } from "../../../../os/process/process.ts";
import { withTimeout } from "../../../../os/process/timers.ts";
import { matcherOf } from "../../../../resource/comparison/exclusions.ts";
import type { FileView } from "../../../../resource/comparison/file_view.ts";
import { type Inventory, MISSING } from "../../../../resource/comparison/inventory.ts";
import { queryWith } from "../../../../resource/comparison/packages.ts";
import { Scan } from "../../../../resource/comparison/scan.ts";
import { subjectsOf } from "../../../../resource/comparison/subjects.ts";
import { showSettings } from "../../../../resource/comparison/units.ts";
import { referencedFiles } from "../../../../resource/host/named_files.ts";
import { observeService } from "../../../../resource/profile/observation.ts";
import { ownersIn } from "../../../../resource/profile/owners.ts";
import type { Profile } from "../../../../resource/profile/profile_types.ts";
import { gatedUnitOf } from "../../../../resource/systemd/start_gate.ts";
import { hasSystemd, showParts, showUnit } from "../../../../resource/systemd/systemctl.ts";
import type { ServiceFile } from "../../../remote/messages.ts";
import { packServiceFiles } from "../../../remote/service_copy.ts";
import { exists } from "../../../remote/service_files.ts";
import type { Blueprint } from "../../blueprint.ts";
import { type Need, wantedAccounts } from "./account_tables.ts";
import { openDatabase } from "./package_database.ts";
import { wantedPackages } from "./origin_packages.ts";

const TIMEOUT_MS = 600_000;
/** Workers load the same modules, so the first processes of a service suffice. */
const MAX_EXAMINED = 100;
/** The tag of an ACL's entry for a user, from include/uapi/linux/posix_acl.h. */
const ACL_USER = 0x02;

/**
 * The agents do not compare these files, but the service needs them: the name in its mail, and the
 * password that matches the database. The second path is the file that reveals the service.
 */
const COMPANIONS = [
  ["/etc/mailname", "/etc/postfix/main.cf"],
  ["/etc/mysql/debian.cnf", "/etc/mysql/my.cnf"],
] as const;

/** Null if the group has nothing to compare. It changes nothing. */
export function describeServices(config: Config, name: string): Promise<Blueprint | null> {
  const group = config.groups.find((each) => each.name === name)!;
  const origin = group.origin!;
  return withTimeout(TIMEOUT_MS, async (signal) => {
    const { profile, pids } = await observe(group, signal);
    const subject = subjectsOf(config, (each) => each === name ? profile : undefined)
      .find((each) => each.group === name);
    if (subject === undefined) return null;
    const query = queryWith(signal);
    const covered = [config.file, config.cluster.keyFile].map((path) => resolve(path))
      .concat(referencedFiles(config).filter((it) => it.kind === "script").map((it) => it.path));
    const scan = new Scan(subject, {
      query,
      covered,
      unitSettings: (it) => showSettings(it, signal),
    });
    const inventory = await scan.run();
    const { items, roots, failure } = inventory;
    const found = items.filter(({ value }) => value !== MISSING);
    const present = found.filter(({ kind }) => kind === "file").map((it) => it.name);
    const programs = found.filter((it) => it.kind === "program" && it.value !== "packaged")
      .map((it) => it.name).filter((path) => path.startsWith("/"));
    const database = await openDatabase(query);
    const owners = await database?.ownersOf([...present, ...await loadedFiles(pids)]) ?? new Map();
    const problems = failure === undefined ? [] : [failure];
    const links = await linksToData(present, scan.view);
    const isOwn = (path: string) => isInEtc(path) || links.includes(path);
    const paths = [...present.filter((path) => isOwn(path) || !owners.has(path)), ...programs];
    const packed = await pack(config, paths, scan.view, problems);
    // The target of a link may belong to a package.
    const targets = await database?.ownersOf(
      packed.filter((it) => !isOwn(it.path) && (it.base64 ?? it.link) !== undefined).map((it) =>
        it.path
      ),
    ) ?? new Map<string, string>();
    const files = packed.filter(({ path }) => !targets.has(path));
    const hasLogins = subject.hasStorage && (present.includes("/etc/postfix/main.cf") ||
      present.some((path) => path.startsWith("/etc/pam.d/")));
    const owning = [...profile.owners.groups, ...files.map((it) => `${it.group}`)];
    const options = { hasLogins, except: subject.except, owning };
    const isExcepted = matcherOf(subject.except);
    const packages = await wantedPackages(database, found, new Map([...owners, ...targets]));
    return {
      ...{ group: name, origin, files, roots, present, programs, architecture: Deno.build.arch },
      ...await wantedAccounts(needsOf(inventory, files), options, scan.view),
      packageFormat: database?.format ?? null,
      packages: packages.filter((each) => !isExcepted(`package:${each.name}`)),
      obstacles: problems.map((text) =>
        `${origin}: the configuration of group ${name} cannot be copied: ${text}. To leave out ` +
        "a path, list it in the key compare_except"
      ),
    };
  });
}

const isInEtc = (path: string) => path.startsWith("/etc/");

/** Such a link has often replaced a directory of a package, which the package would not bring along. */
async function linksToData(paths: readonly string[], view: FileView): Promise<string[]> {
  const links = [];
  for (const path of paths) if (view.isMounted((await view.resolve(path)).path)) links.push(path);
  return links;
}

/** No agent runs the services yet, so their processes are found through their units. */
async function observe(
  { resources, origin }: GroupConfig,
  signal: AbortSignal,
): Promise<{ profile: Profile; pids: number[] }> {
  const listening = new Map(await listeningSockets());
  const [services, pids] = [[], []] as [Profile["services"][number][], number[]];
  for (const resource of hasSystemd() ? resources : []) {
    const unit = gatedUnitOf(resource);
    if (unit === undefined) continue;
    const state = await showUnit(unit, signal);
    const own = [state, ...await showParts(state, signal)].filter((it) => it.ControlGroup !== "")
      .flatMap(({ ControlGroup }) => cgroupDirectory(ControlGroup) ?? []).flatMap(pidsBelow);
    services.push(
      await observeService(resource.id, own.flatMap((it) => identityOf(it) ?? []), listening),
    );
    pids.push(...own.slice(0, MAX_EXAMINED));
  }
  const data = resources.flatMap((each) => mountPointOf(each) ?? [])
    .filter((path) => statIfExists(path) !== undefined);
  const owners = data.length > 0 ? await ownersIn(data, signal) : { users: [], groups: [] };
  return { profile: { node: origin!, edition: 0, changed: 0, services, owners }, pids };
}

/** The executables and shared libraries of processes, which include the modules of other packages. */
async function loadedFiles(pids: readonly number[]): Promise<string[]> {
  const found = new Set(pids.flatMap((pid) => executableOf(pid) ?? []));
  for (const pid of pids) {
    const maps = await Deno.readTextFile(`/proc/${pid}/maps`).catch(() => "");
    for (const [, path] of maps.matchAll(/ (\/\S+\.so[.\d]*)( \(deleted\))?$/gm)) found.add(path!);
  }
  return [...found];
}

/** Adds the links to directories on the way, the companions, and the compiled form of each table. */
async function pack(
  config: Config,
  paths: readonly string[],
  view: FileView,
  problems: string[],
): Promise<ServiceFile[]> {
  const links = new Set<string>();
  for (const path of paths) {
    for (let folder = dirname(path); isInEtc(folder); folder = dirname(folder)) {
      if (!view.isMounted(folder) && Deno.lstatSync(folder).isSymlink) links.add(folder);
    }
  }
  const isExcepted = matcherOf(config.groups.flatMap(({ compareExcept = [] }) => compareExcept));
  const further = [
    ...COMPANIONS.filter(([, sign]) => paths.includes(sign)).map(([path]) => path),
    ...paths.filter(isInEtc).map((path) => `${path}.db`),
  ].filter((path) => exists(path) && !isExcepted(path));
  const groups = config.groups.map((it) => ({ ...it, compare: [...it.compare ?? [], ...further] }));
  const all = [...links, ...paths, ...further];
  return await packServiceFiles(
    { ...config, groups },
    all,
    (it) => problems.push(errorMessage(it)),
  );
}

/** The owners of configuration files only have to exist, because files are copied by name. */
function needsOf({ items, accounts = [] }: Inventory, files: readonly ServiceFile[]): Need[] {
  const named = (kind: Need["kind"], name: string | number) =>
    typeof name === "string" && name !== "root" ? [{ kind, name, isFixed: false }] : [];
  return [
    ...[...items, ...accounts].flatMap(({ kind, name, value, hasAnyId }) =>
      kind === "user" || kind === "group"
        ? { kind, name, isFixed: !hasAnyId && value !== "exists" }
        : []
    ),
    ...files.flatMap(({ user, group, acls = {} }) => [
      ...named("user", user),
      ...named("group", group),
      ...Object.values(acls).flat()
        .flatMap(({ tag, account }) => named(tag === ACL_USER ? "user" : "group", account)),
    ]),
  ];
}
