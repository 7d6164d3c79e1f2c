/** What a group's services need on a node, and the work that makes a node like their origin. */
import type { Copied } from "../../resource/comparison/copied.ts";
import type { ServiceFile } from "../remote/messages.ts";

/** The two tables of accounts. */
export type AccountKind = "user" | "group";

/** A group of the origin. */
export interface WantedGroup {
  readonly name: string;
  readonly id: number;
  /** Files with this id move between the nodes, so no other id will do. */
  readonly isFixed: boolean;
  /** Data or configuration of the services belong to this group. */
  readonly ownsFiles?: boolean;
}

/** A user of the origin. */
export interface WantedUser extends WantedGroup {
  readonly group: string;
  readonly furtherGroups: readonly string[];
  readonly comment: string;
  readonly home: string;
  /** Present if the home directory belongs to the user, and is not on a group's mount. */
  readonly homeMode?: number;
  readonly shell: string;
  /** The hash, if the services let people log in. */
  readonly password?: string;
  /** The day on which that password was set, as in shadow(5). */
  readonly passwordDay?: number;
  /** The day on which the account expires, as in shadow(5). */
  readonly expires?: string;
}

/** The accounts that the services need. */
export interface WantedAccounts {
  readonly users: readonly WantedUser[];
  readonly groups: readonly WantedGroup[];
  /** All ids of the origin. An id that another node chooses avoids them, for the sake of later groups. */
  readonly usedIds: readonly number[];
  /** The groups of the origin whose memberships are copied, even if the services do not need them. */
  readonly governedGroups?: readonly string[];
}

/** A package of the origin. */
export interface WantedPackage {
  readonly name: string;
  readonly version: string;
  readonly depends: readonly string[];
  /** The version that the agents compare, if they compare this package. */
  readonly compared?: string;
  /** The package is only wanted by a node that lacks this path, which the settings of a service name. */
  readonly neededFor?: string;
}

/** A directory with a program that no package owns. */
export interface ProgramTree {
  readonly path: string;
  readonly bytes: number;
  readonly digest: string;
}

/** A file of the origin, or the directory of a program. */
export interface ListedFile {
  readonly path: string;
  readonly digest: string;
  /** The package that alone owns the file, or else its nearest directory. */
  readonly owner?: string;
  readonly isPackaged?: true;
}

/** What the origin has beyond the findings of its scan. */
export interface OriginMachine {
  readonly trees: readonly ProgramTree[];
  /** The units of the services, each with the unit of its resource. */
  readonly units: readonly { readonly main: string; readonly unit: string }[];
  /** The directories in /etc in which only some files belong to the group's instance of a service. */
  readonly instanceFolders: readonly string[];
  /** How many further files the agents can compare one by one. */
  readonly room: number;
  /** All packages, and all files in /etc, /opt and /usr/local. */
  readonly packages: readonly WantedPackage[];
  readonly files: readonly ListedFile[];
}

/** Asks the origin for its version of the paths that an installation has `created` on another node. */
export interface AdditionRequest {
  readonly group: string;
  readonly created: readonly string[];
  readonly room: number;
}

/** The answer of the origin. It contains secrets, as a blueprint does. */
export interface Addition extends Pick<Blueprint, "files" | "roots" | "present"> {
  /** The created paths that the origin does not have. */
  readonly absent: readonly string[];
  readonly compared: Copied;
  /** Why some files are left out. */
  readonly problems: readonly string[];
}

/** The services of one group on its origin. It contains secrets, so it is never stored or printed. */
export interface Blueprint extends WantedAccounts {
  readonly group: string;
  readonly origin: string;
  readonly packageFormat: "deb" | "rpm" | null;
  readonly packages: readonly WantedPackage[];
  readonly files: readonly ServiceFile[];
  /** The paths below which the nodes must have the same files, and the files that the origin has there. */
  readonly roots: readonly string[];
  readonly present: readonly string[];
  /** The further paths that earlier runs have made equal. Version 0.6.0 does not send them. */
  readonly recorded?: readonly string[];
  /** The programs without a package, which only run on this architecture. */
  readonly programs: readonly string[];
  readonly architecture: string;
  readonly obstacles: readonly string[];
  /** The obstacles that are only reported, because the run restores the redundancy of a group. */
  readonly omissions?: readonly string[];
  readonly machine: OriginMachine;
  /** Present after an installation on the node that receives this blueprint. */
  readonly addition?: Addition;
}

/** An existing account that gets another id. */
export interface Renumbering {
  readonly kind: AccountKind;
  readonly name: string;
  readonly from: number;
  readonly to: number;
}

/** An account and the id with which it is created. */
export interface NewAccount {
  readonly name: string;
  readonly id: number;
}

/** The additions to the accounts of a node. */
export interface AccountAdditions {
  readonly users: readonly NewAccount[];
  readonly groups: readonly NewAccount[];
  readonly memberships: readonly { readonly user: string; readonly group: string }[];
  /** The users who get the password that they have on the origin. */
  readonly passwords: readonly string[];
}

/** What a node lacks of the blueprints. */
export interface PreparationFacts {
  readonly groups: readonly string[];
  readonly origins: readonly string[];
  /** Why accounts must be renumbered, one sentence for each. */
  readonly collisions: readonly string[];
  /** The accounts of the origin that cause them, as the key `compare_except` names them. */
  readonly claimants: readonly string[];
  readonly renumberings: readonly Renumbering[];
  /** The units that must be stopped meanwhile, and those that an interrupted run has stopped. */
  readonly restarts: readonly string[];
  readonly additions: AccountAdditions;
  /** Null if nothing is to be installed. Empty if only an interrupted installation is to be finished. */
  readonly packages: readonly string[] | null;
  /** The files that are missing or differ, and those that the origin does not have. */
  readonly differing: readonly string[];
  readonly surplus: readonly string[];
  /** Those of both lists that are neither as packaged nor the result of an installation by `apply`. */
  readonly changedLocally: readonly string[];
  /** The files that will differ once the packages have been installed. */
  readonly expected?: readonly string[];
  /** The directories of programs that are missing or differ. */
  readonly trees?: readonly (ProgramTree & Pick<Blueprint, "group" | "origin">)[];
  /** What the node and each origin are to compare afterwards. */
  readonly copied: readonly ({ readonly copied: Copied } & Pick<Blueprint, "group" | "origin">)[];
  readonly obstacles: readonly string[];
  readonly notes: readonly string[];
}

/** The steps that prepare a node. The node takes the details from the blueprints of the latest survey. */
export type PreparationWork =
  | {
    readonly action: "renumber-accounts";
    readonly renumberings: readonly Renumbering[];
    readonly restarts: readonly string[];
  }
  | { readonly action: "create-accounts" } & AccountAdditions
  | { readonly action: "install-packages"; readonly packages: readonly string[] }
  | {
    readonly action: "copy-service-files";
    readonly origins: readonly string[];
    /** The directories and single files that are known to change. */
    readonly places: readonly string[];
    /** The directories of programs, which are copied as a whole. */
    readonly trees?: readonly Pick<ProgramTree, "path" | "bytes">[];
    /** The locally changed files that may be replaced or set aside. */
    readonly overwrites: readonly string[];
  };

/** Whether a step is one of those that prepare a node. */
export function isPreparationWork(work: { readonly action: string }): work is PreparationWork {
  return ["renumber-accounts", "create-accounts", "install-packages", "copy-service-files"]
    .includes(work.action);
}
