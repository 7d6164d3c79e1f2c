/** Compares the accounts of a node with those that the services have on their origin. */
import { listed } from "../../../base/format.ts";
import type { Profile } from "../../../resource/profile/profile_types.ts";
import { isPerson } from "../../../resource/profile/residents.ts";
import type {
  AccountAdditions,
  AccountKind,
  NewAccount,
  Renumbering,
  WantedAccounts,
  WantedGroup,
  WantedUser,
} from "../blueprint.ts";

/** An account that a node has. */
export interface PresentAccount {
  readonly name: string;
  readonly id: number;
  /** False if it comes from a directory service. */
  readonly isLocal: boolean;
}

/** The accounts of a node. */
export interface PresentAccounts {
  readonly users: readonly (PresentAccount & {
    readonly gid: number;
    /** It is as useradd(8) has left it. A password that was locked later does not count. */
    readonly lacksPassword: boolean;
    /** An interrupted run has created it. */
    readonly isUnfinished: boolean;
  })[];
  readonly groups: readonly (PresentAccount & { readonly members: readonly string[] })[];
}

/** The additions assume that the renumberings have been made. */
export interface AccountPlan {
  readonly collisions: readonly string[];
  readonly claimants: readonly string[];
  readonly notes: readonly string[];
  readonly renumberings: readonly Renumbering[];
  readonly additions: AccountAdditions;
  readonly obstacles: readonly string[];
}

/** One table while the changes are played through. */
class Table {
  readonly collisions: string[] = [];
  readonly claimants: string[] = [];
  readonly renumberings: Renumbering[] = [];
  readonly created: NewAccount[] = [];
  readonly obstacles: string[] = [];
  readonly #ids: Map<string, number>;

  constructor(
    readonly kind: AccountKind,
    readonly present: readonly PresentAccount[],
    readonly avoided: readonly number[],
  ) {
    this.#ids = new Map(present.map(({ name, id }) => [name, id]));
  }

  /** The fixed ids come first, so that no other account is put in their way. */
  provide(wanted: readonly WantedGroup[]): this {
    for (const each of wanted.filter(({ isFixed }) => isFixed)) this.#fix(each, wanted);
    for (const { name, id } of wanted.filter(({ name }) => !this.#ids.has(name))) {
      this.#create(name, this.#holders(id).length === 0 ? id : this.#spare(id));
    }
    return this;
  }

  #fix({ name, id }: WantedGroup, wanted: readonly WantedGroup[]): void {
    if (this.#ids.get(name) === id) return;
    const label = this.kind === "user" ? "UID" : "GID";
    // Several names may share an id on purpose.
    const others = this.#holders(id)
      .filter((other) => !wanted.some((each) => each.name === other && each.id === id));
    const own = this.present.find((each) => each.name === name);
    const reasons = [
      ...own ? [`has ${own.id}`] : [],
      ...this.present.filter((each) => each.id === id && others.includes(each.name))
        .map((other) => `${id} belongs to ${other.name}`),
    ];
    if (reasons.length > 0) {
      this.claimants.push(`${this.kind}:${name}`);
      this.collisions.push(
        `${this.kind} ${name} needs ${label} ${id}, but ${reasons.join(", and ")}`,
      );
    }
    for (const other of others) {
      const home = wanted.find((each) => each.name === other)?.id;
      const isFree = home !== undefined && this.#holders(home).length === 0;
      this.#move(other, isFree ? home : this.#spare(id));
    }
    if (own) this.#move(name, id);
    else this.#create(name, id);
  }

  #holders(id: number): string[] {
    return [...this.#ids].filter(([, each]) => each === id).map(([name]) => name);
  }

  #create(name: string, id: number): void {
    this.created.push({ name, id });
    this.#ids.set(name, id);
  }

  #move(name: string, to: number): void {
    const from = this.#ids.get(name)!;
    if (from === 0 || this.present.some((each) => each.name === name && !each.isLocal)) {
      const why = from === 0 ? "is an administrator's" : "comes from a directory service";
      this.obstacles.push(`${this.kind} ${name} cannot be renumbered, because its ID ${why}`);
    }
    this.renumberings.push({ kind: this.kind, name, from, to });
    this.#ids.set(name, to);
  }

  /** The choice depends only on the tables, so that a repeated step finds the files that it has changed. */
  #spare(like: number): number {
    const taken = new Set([...this.avoided, ...this.#ids.values()]);
    let id = like < 1000 ? 999 : 1000;
    while (taken.has(id)) id += like < 1000 ? -1 : 1;
    return id;
  }
}

/** Nothing is removed, and an account that exists keeps its password, home directory and shell. */
export function planAccounts(wanted: WantedAccounts, present: PresentAccounts): AccountPlan {
  const users = new Table("user", present.users, wanted.usedIds).provide(wanted.users);
  const groups = new Table("group", present.groups, wanted.usedIds).provide(wanted.groups);
  const userOf = (name: string) => present.users.find((each) => each.name === name);
  const groupOf = (name: string) => present.groups.find((each) => each.name === name);
  const isNew = (name: string) => userOf(name)?.isUnfinished !== false;
  // A group such as docker would give an existing person privileges that no service needs.
  const mayJoin = (user: string, group: string) =>
    isNew(user) || !isPerson(userOf(user)!.id) ||
    wanted.groups.some(({ name, ownsFiles }) => name === group && ownsFiles);
  const memberships = wanted.users.filter(({ name }) => userOf(name)?.isLocal !== false)
    .flatMap(({ name: user, furtherGroups }) => furtherGroups.map((group) => ({ user, group })))
    .filter(({ user, group }) => !groupOf(group)?.members.includes(user) && mayJoin(user, group));
  const lacking = wanted.users
    .filter(({ name, password }) => password && userOf(name)?.lacksPassword !== false)
    .map(({ name }) => name);
  // An account without a password may be meant for SSH keys only.
  const locked = lacking.filter((name) => !isNew(name));
  const misgrouped = wanted.users.filter(({ name, group, isFixed }) =>
    isFixed && userOf(name) && userOf(name)!.gid !== (groupOf(group)?.id ?? Number(group))
  ).map(({ name, group }) => {
    const id = groups.created.find((each) => each.name === group)?.id;
    return `user ${name} needs the primary group ${group}. Run "` +
      `${id === undefined ? "" : `groupadd -g ${id} ${group} && `}usermod -g ${group} ${name}"`;
  });
  return {
    collisions: [...users.collisions, ...groups.collisions],
    claimants: [...users.claimants, ...groups.claimants],
    notes: locked.length === 0 ? [] : [
      `no password is set for ${listed(locked)}, and existing accounts do not get one. If the ` +
      'services need it, run "passwd USER"',
    ],
    renumberings: [...groups.renumberings, ...users.renumberings],
    additions: {
      users: users.created,
      groups: groups.created,
      memberships,
      passwords: lacking.filter(isNew),
    },
    obstacles: [...users.obstacles, ...groups.obstacles, ...misgrouped],
  };
}

/** The files on the volumes of other groups would keep the old ids. */
export function ownershipObstacles(
  renumberings: readonly Renumbering[],
  profiles: Readonly<Record<string, Pick<Profile, "owners" | "services">>>,
): string[] {
  return renumberings.flatMap(({ kind, name }) =>
    Object.entries(profiles).filter(([, { owners, services }]) =>
      [owners, ...services].some((it) => it[`${kind}s`].includes(name))
    ).map(([group]) =>
      `${kind} ${name} cannot be renumbered, because the services of group ${group} use it. ` +
      "Give the account on the origin an ID that is unused on all nodes"
    )
  );
}

/** The commands of the shadow suite that make the additions, except for the passwords. */
export function accountCommands(
  { users, groups, memberships }: AccountAdditions,
  wanted: WantedAccounts,
): string[][] {
  const options = (all: readonly WantedGroup[], { name, id }: NewAccount) => [
    ...isPerson(id) ? [] : ["-r"],
    ...all.some((each) => each.id === id && each.name !== name) ? ["-o"] : [],
  ];
  const details = ({ group, comment, home, shell, expires }: WantedUser) => [
    ...["-g", group, "-M", "-c", comment, "-d", home || "/", "-s", shell],
    ...expires ? ["-e", expires] : [],
  ];
  return [
    ...groups.map((it) => ["groupadd", ...options(wanted.groups, it), "-g", `${it.id}`, it.name]),
    ...users.map((it) => [
      ...["useradd", ...options(wanted.users, it), "-u", `${it.id}`],
      ...details(wanted.users.find(({ name }) => name === it.name)!),
      it.name,
    ]),
    ...[...Map.groupBy(memberships, ({ user }) => user)]
      .map(([user, all]) => ["usermod", "-a", "-G", all.map(({ group }) => group).join(), user]),
  ];
}
