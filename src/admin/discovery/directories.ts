/**
 * Decides from the clues of some services which directories belong on a volume. A directory that is
 * replicated needlessly costs space, and one that is omitted loses data, so only a known kind of
 * local file stays behind without a question. It performs no I/O.
 */
import { isWithin } from "../../os/disk/mount_table.ts";

/** A reason to believe that a service keeps files in a directory. */
export interface Clue {
  /** A directory, without symbolic links. */
  readonly path: string;
  /**
   * `uses`: the service writes there, or its unit or account says so. `named`: it refers to the
   * directory, perhaps for another purpose. `packaged`: its package contains the directory. `home`: it
   * keeps files in the home directories there.
   */
  readonly kind: "uses" | "named" | "packaged" | "home";
  /** The symbolic link through which the service reaches the directory. */
  readonly link?: string;
  /** The service is one instance of a template, whose siblings may use the directories around it. */
  readonly isOfInstance?: boolean;
  /** A clause that refers to the directory as "it". */
  readonly why: string;
}

/** A directory, and where it belongs. An `open` one needs the administrator's decision. */
export interface Directory {
  readonly path: string;
  readonly place: "volume" | "local" | "open";
  readonly reasons: readonly string[];
  /** Why it is local, or why the clues do not decide. */
  readonly remark?: string;
  /** The directories in it that the services use. */
  readonly used?: readonly string[];
}

/** The directories that the administrator has added or dropped. */
export interface Choices {
  readonly data: readonly string[];
  readonly local: readonly string[];
}

/** Says why a path is on a file system that must not be moved, such as a network file system. */
export type ForeignTest = (path: string) => string | undefined;

const MACHINE_STATE = "apt|dpkg|rpm|dnf|ucf|systemd|dbus|misc|sudo|pam|sss|logrotate|insserv|" +
  "docker|containers|containerd|bascule|cron|anacron|debconf";
/** The first group of each pattern is the directory that is reported. */
const LOCAL: readonly (readonly [RegExp, string])[] = [
  [/^(\/(?:run|tmp|var\/tmp|dev|proc|sys)(?:\/[^/]+)?)(\/|$)/, "temporary files"],
  [/^(\/var\/log(?:\/[^/]+)?)(\/|$)/, "logs"],
  [/^((?:\/usr\/local)?\/etc(?:\/[^/]+)?)(\/|$)/, "configuration, which the nodes compare"],
  [/^(\/(?:usr|boot|s?bin|lib(?:x?32|64)?)(?:\/[^/]+){0,2})(\/|$)/, "programs"],
  [/^(\/var\/backups)(\/|$)/, "backups"],
  [
    new RegExp(`^(/var/(?:lib|spool|cache)/(?:${MACHINE_STATE}))(/|$)`),
    "the state of this machine",
  ],
];
/** Each of these holds the files of one service, or of one user. */
const WHOLE =
  /^(\/var\/(?:lib|cache)\/private\/[^/]+|\/var\/(?:lib|spool|cache|local|opt)\/[^/]+|\/var\/(?:www|mail)|\/(?:srv|home)\/[^/]+)(\/|$)/;
/** These also hold the files of other programs. */
const COMMON = /^\/(var(\/(lib|spool|cache|local|opt)(\/private)?)?|opt|mnt|media|root)?$/;

/** Returns the directories in alphabetical order. None of them is inside one on the volume. */
export function directoriesOf(
  clues: readonly Clue[],
  choices: Choices,
  whyForeign: ForeignTest = () => undefined,
): Directory[] {
  const found = [...Map.groupBy(clues, ({ path }) => rootOf(path))]
    .flatMap(([path, all]) => judge(path, all, whyForeign(path)) ?? [])
    .map((each) => obey(each, choices));
  const added = choices.data.filter((path) => !found.some((each) => each.path === path))
    .map((path): Directory => ({ path, place: "volume", reasons: ["you have added it"] }));
  const all = [...found, ...added].sort((a, b) => a.path < b.path ? -1 : 1);
  const absorbs = (outer: Directory, inner: Directory) =>
    outer !== inner && isWithin(inner.path, outer.path) &&
    (outer.place === "volume" || outer.place === "local" && inner.place === "local");
  return all.filter((each) => !all.some((outer) => absorbs(outer, each)));
}

/** The symbolic links that lead to the data, and that neither the volume nor every system has. */
export function linksTo(data: readonly string[], clues: readonly Clue[]): string[] {
  const isData = (path: string) => data.some((each) => isWithin(path, each));
  const links = clues.flatMap(({ path, link }) =>
    link && isData(path) && !isData(link) && !path.startsWith("/var/lib/private/") ? link : []
  );
  return [...new Set(links)].filter((link) =>
    !/^\/(var(\/spool)?\/mail$|(var\/)?run\b|etc\/)/.test(link)
  );
}

/** Why a directory cannot be replaced by a bind mount, if there is a reason. */
export function whyUnmovable(path: string): string | undefined {
  if (COMMON.test(path)) return "it also contains the files of other programs";
  const [pattern, what] = LOCAL.find(([pattern]) => pattern.test(path)) ?? [];
  const isPart = pattern !== undefined && /^\/(var\/log|usr\/(local|share))\/[^/]/.test(path) &&
    !path.startsWith("/usr/local/etc");
  return what === undefined || isPart ? undefined : `it holds ${what}`;
}

function localKind(path: string): readonly [RegExp, string] | undefined {
  // Programs that were built from source keep their data here.
  if (/^\/usr\/local(\/[^/]+)?\/(var|data)(\/|$)/.test(path)) return undefined;
  return LOCAL.find(([pattern]) => pattern.test(path));
}

function rootOf(path: string): string {
  return (localKind(path)?.[0] ?? WHOLE).exec(path)?.[1] ?? path;
}

function judge(path: string, clues: readonly Clue[], foreign?: string): Directory | undefined {
  const has = (kind: Clue["kind"]) => clues.some((each) => each.kind === kind);
  const reasons = [...new Set(clues.map(({ why }) => why))];
  const what = localKind(path)?.[1] ?? (COMMON.test(path) && "it also belongs to other programs");
  const mayBeData = what === "programs" && whyUnmovable(path) === undefined;
  if (what && (!has("uses") || path === "/")) return undefined;
  const isCache = path.startsWith("/var/cache/") && !has("named") && "a cache";
  const whyLocal = !mayBeData && what || foreign || isCache;
  if (whyLocal) return { path, place: "local", reasons, remark: whyLocal };
  const remark = doubtAbout(path, clues);
  if (remark === undefined) return { path, place: "volume", reasons };
  const used = [...new Set(clues.flatMap((each) => each.kind === "uses" ? each.path : []))];
  return { path, place: "open", reasons, remark, used };
}

function doubtAbout(path: string, clues: readonly Clue[]): string | undefined {
  if (/^\/(home|root)(\/|$)/.test(path) || clues.some(({ kind }) => kind === "home")) {
    return "on a passive node, users would lack these files, including their SSH keys";
  }
  if (path.startsWith("/opt/") || localKind(path)) return "it may also hold the program itself";
  if (clues.some((each) => each.isOfInstance && each.kind === "uses" && each.path !== path)) {
    return "other instances of the service may use it too";
  }
  const isOnlyNamed = path.lastIndexOf("/") === 0 && clues.every(({ kind }) => kind === "named");
  return isOnlyNamed ? "the service may refer to it for another purpose" : undefined;
}

/** A choice of parts answers the question about the whole, unless it leaves out a part in use. */
function obey(directory: Directory, { data, local }: Choices): Directory {
  const { path, place, reasons, used = [] } = directory;
  if (data.includes(path)) return { path, place: "volume", reasons };
  if (place === "local") return directory;
  const isIn = (chosen: readonly string[], part: string) => chosen.some((it) => isWithin(part, it));
  const isNarrowed = place === "open" && data.some((each) => isWithin(each, path)) &&
    used.every((part) => part === path || isIn([...data, ...local], part));
  const isDropped = isNarrowed || isIn(local, path);
  return isDropped ? { path, place: "local", reasons, remark: "your choice" } : directory;
}
