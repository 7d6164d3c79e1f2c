/**
 * What the active node has observed of a group's services. Profiles are exchanged between the nodes
 * and stored, so the property names are a format.
 */
import type { Listener } from "../../os/net/listeners.ts";

/** A program of a service. */
export interface Program {
  /** The executable, without symbolic links. */
  readonly path: string;
  /** The script or operand, if the executable is an interpreter or a common tool. */
  readonly script?: string;
}

/** Names of accounts. They never include root, or an id that has no name. */
export interface Accounts {
  readonly users: readonly string[];
  readonly groups: readonly string[];
}

/** The profile of one resource. Its accounts are those under which its processes run. */
export interface ServiceProfile extends Accounts {
  /** The id of the resource. */
  readonly id: string;
  /** The systemd units that contain its processes. */
  readonly units: readonly string[];
  readonly programs: readonly Program[];
  /** A subnet stands for the node's own address in it. */
  readonly listeners: readonly Listener[];
}

/** The profile of a group. */
export interface Profile {
  /** The node that has observed it. */
  readonly node: string;
  /** Counts the changes. The profile with the highest edition replaces any other. */
  readonly edition: number;
  /** When it last changed, in milliseconds since 1970. It is only shown. */
  readonly changed: number;
  readonly services: readonly ServiceProfile[];
  /** The owners of the files on the group's mounts, and the users whose homes or mailboxes are there. */
  readonly owners: Accounts;
}
