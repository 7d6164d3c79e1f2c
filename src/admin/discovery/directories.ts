/**
 * Decides from the clues of some services which directories belong on a volume. A directory that is
 * replicated needlessly costs space, and one that is omitted loses data, so only a known kind of
 * local file stays behind without a question, and even that file is named. It performs no I/O.
 */
import { isWithin } from "../../os/disk/mount_table.ts";

/** A regular file that a service writes. */
export interface WrittenFile {
  readonly path: string;
  /** False only if the file itself shows that it is not worth keeping. */
  readonly mayBeData: boolean;
}

/** An account whose SSH keys each node needs, even a passive one. */
export interface Administrator {
  readonly name: string;
  readonly home: string;
}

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
  /** The file that has revealed the directory. */
  readonly file?: WrittenFile;
  /** Every system has the directory, and it is empty. */
  readonly isUnused?: boolean;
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
  /** The files and directories in it that the services use, and that may hold data. */
  readonly used: readonly string[];
  /** All files in it that the services are known to write. */
  readonly written: readonly string[];
  /** It is open, but cannot move as a whole. */
  readonly isFixed?: boolean;
  /** It is open only because it holds the homes of users. */
  readonly isHome?: boolean;
}

/** The directories that the administrator has added or dropped. */
export interface Choices {
  readonly data: readonly string[];
  readonly local: readonly string[];
}

/** Says why a path is on a file system that must not be moved, such as a network file system. */
export type ForeignTest = (path: string) => string | undefined;

const MACHINE_STATE = "apt|dpkg|rpm|dnf|ucf|systemd|dbus|sudo|pam|sss|logrotate|insserv|" +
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
  administrators: readonly Administrator[] = [],
): Directory[] {
  const judged = [...Map.groupBy(clues, ({ path }) => rootOf(path, administrators))]
    .flatMap(([path, all]) =>
      judge(path, all, whyForeign(path), administratorsIn(path, administrators)[0]) ?? []
    );
  // The answer to one question must not drop the directories below it.
  const asked = judged.filter(({ place }) => place === "open").map(({ path }) => path);
  const found = judged.map((each) => {
    const local = choices.local.filter((path) => path === each.path || !asked.includes(path));
    return obey(each, { ...choices, local });
  });
  const added = choices.data.filter((path) => !found.some((each) => each.path === path))
    .map((path): Directory => ({
      path,
      place: "volume",
      reasons: ["you have added it"],
      used: [],
      written: [],
    }));
  const all = [...found, ...added].sort((a, b) => a.path < b.path ? -1 : 1);
  const absorbs = (outer: Directory, inner: Directory) =>
    outer !== inner && isWithin(inner.path, outer.path) &&
    (outer.place === "volume" ||
      outer.place === "local" && inner.place === "local" && inner.written.length === 0);
  return all.filter((each) => !all.some((outer) => absorbs(outer, each)));
}

/** The administrators whose SSH keys would move with a directory. */
export function administratorsIn(path: string, all: readonly Administrator[]): Administrator[] {
  return all.filter(({ home }) => isWithin(`${home}/.ssh`, path));
}

/**
 * The homes that stay on each node by a decision, so that the agents do not report them. All of /home is
 * among them only if the services use no home there, because it includes the homes of later users.
 */
export function homesLeftLocal(
  clues: readonly Clue[],
  { data, local }: Choices,
  administrators: readonly Administrator[],
): string[] {
  const isInHome = (path: string) => isWithin(path, "/home");
  const isReplicated = (home: string) =>
    data.some((it) => isWithin(home, it) || isWithin(it, home));
  const single = clues.filter(({ kind, path }) => kind === "home" && path !== "/home")
    .map(({ path }) => path).filter((path) => !isReplicated(path));
  // The home of an administrator stays local in any case, so it says nothing about the others.
  const ordinary = single.filter((path) => administratorsIn(path, administrators).length === 0);
  const isDeclined = ["/home", ...ordinary.filter(isInHome)].some((path) => local.includes(path));
  const isUnused = isDeclined && !data.some(isInHome);
  return [...new Set(isUnused ? ["/home", ...single.filter((path) => !isInHome(path))] : single)];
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

/** The largest directory around a path that is about one service, and spares the administrators. */
function rootOf(path: string, administrators: readonly Administrator[]): string {
  let root = (localKind(path)?.[0] ?? WHOLE).exec(path)?.[1] ?? path;
  while (root !== path && administratorsIn(root, administrators).length > 0) {
    root += /^\/[^/]+/.exec(path.slice(root.length))![0];
  }
  return root;
}

function judge(
  path: string,
  clues: readonly Clue[],
  foreign: string | undefined,
  administrator: Administrator | undefined,
): Directory | undefined {
  const has = (kind: Clue["kind"]) => clues.some((each) => each.kind === kind);
  const files = clues.flatMap(({ file }) => file ?? []);
  const inUse = clues.filter(({ kind, file }) => file?.mayBeData ?? kind === "uses");
  const known = {
    path,
    reasons: [...new Set(clues.map(({ why }) => why))],
    used: [...new Set(inUse.map((each) => each.file?.path ?? each.path))],
    written: [...new Set(files.map((each) => each.path))],
  };
  const local = (remark: string) => ({ ...known, place: "local", remark } as const);
  const open = (
    remark: string,
    isFixed = false,
  ) => ({
    ...known,
    place: "open",
    remark,
    isFixed,
    isHome: clues.every(({ kind }) => kind === "home"),
  } as const);
  const what = localKind(path)?.[1] ?? (COMMON.test(path) && "the files of other programs");
  if (what && files.length === 0 && (!has("uses") || path === "/")) return undefined;
  const isMovable = whyUnmovable(path) === undefined;
  if (what && !(what === "programs" && isMovable)) {
    const hasData = files.some(({ mayBeData }) => mayBeData);
    return hasData ? open(`it also holds ${what}`, !isMovable) : local(what);
  }
  if (foreign !== undefined) return local(foreign);
  if (administrator !== undefined) {
    const remark = `each node needs the SSH keys of ${administrator.name} in it`;
    if (has("uses") || has("named")) return open(remark, true);
    return local(path === "/home" ? `${remark}, so the homes of later users stay local` : remark);
  }
  if (path.startsWith("/var/cache/") && !has("named")) return local("a cache");
  if (!has("uses") && clues.every(({ isUnused }) => isUnused)) return local("it is empty");
  const doubt = doubtAbout(path, clues);
  return doubt === undefined ? { ...known, place: "volume" } : open(doubt);
}

function doubtAbout(path: string, clues: readonly Clue[]): string | undefined {
  if (/^\/(home|root)(\/|$)/.test(path) || clues.some(({ kind }) => kind === "home")) {
    return "on a passive node, users would lack these files, including their SSH keys";
  }
  if (path === "/var/lib/misc") return "other programs may keep their files there too";
  if (path.startsWith("/opt/") || localKind(path)) return "it may also hold the program itself";
  if (clues.some((each) => each.isOfInstance && each.kind === "uses" && each.path !== path)) {
    return "other instances of the service may use it too";
  }
  const isOnlyNamed = path.lastIndexOf("/") === 0 && clues.every(({ kind }) => kind === "named");
  return isOnlyNamed ? "the service may refer to it for another purpose" : undefined;
}

/** A choice of parts answers the question about the whole, unless it leaves out a part in use. */
function obey(directory: Directory, { data, local }: Choices): Directory {
  const { path, place, reasons, used, written } = directory;
  if (data.includes(path)) return { path, place: "volume", reasons, used, written };
  if (place === "local") return directory;
  const isIn = (chosen: readonly string[], part: string) => chosen.some((it) => isWithin(part, it));
  const isNarrowed = place === "open" && data.some((each) => isWithin(each, path)) &&
    used.every((part) => part === path || isIn([...data, ...local], part));
  const isDropped = isNarrowed || isIn(local, path);
  const left = written.filter((file) => !isIn(data, file));
  return isDropped
    ? { path, place: "local", reasons, remark: "your choice", used, written: left }
    : directory;
}
