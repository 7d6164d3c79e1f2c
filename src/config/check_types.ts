/** The types of `[checks.NAME]`, and of a group's use of a check. */
import type { EndpointConfig } from "./endpoint_types.ts";

/** A test that runs on every candidate of the groups that list it. Durations are milliseconds. */
export type CheckConfig = CommandCheck | UrlCheck | InterfaceCheck | InstanceCheck;

/** A check as the file specifies it. `checksOn` selects the command or URL of one node. */
export type DeclaredCheck =
  | CheckConfig
  | Omit<CommandCheck, "command"> & { readonly commands: CommandsByNode }
  | Omit<UrlCheck, "url"> & { readonly urls: Readonly<Record<string, EndpointConfig>> };

/** A command line for each node. */
export type CommandsByNode = Readonly<Record<string, readonly string[]>>;

/** The settings that all kinds of checks have. */
export interface CheckBase {
  readonly name: string;
  readonly interval: number;
  /** The number of consecutive successes after which a failing check passes. */
  readonly rise: number;
  /** The number of consecutive failures after which a passing check fails. */
  readonly fall: number;
  /** Whether success and failure are exchanged. */
  readonly invert: boolean;
  /** On how many nodes the check should pass, if not on all. */
  readonly expect?: "one" | "some";
}

/** Succeeds if the command exits with status 0 in time. */
export interface CommandCheck extends CheckBase {
  readonly command: readonly string[];
  readonly timeout: number;
  readonly user?: string;
}

/** Succeeds if the request is served. HTTP needs a status from 200 to 299. */
export interface UrlCheck extends CheckBase {
  readonly url: EndpointConfig;
  readonly timeout: number;
}

/** Succeeds if the interface is up and has a carrier. */
export interface InterfaceCheck extends CheckBase {
  /** One name, or a name for each node. */
  readonly interface: string | Readonly<Record<string, string>>;
}

/** Succeeds while the node's instance of a group with `everywhere = true` is running. */
export interface InstanceCheck extends CheckBase {
  readonly instance: string;
}

/** One entry in the `checks` of a group. */
export interface CheckUse {
  readonly name: string;
  /** The points that a node loses while the check fails. A check without a weight is required. */
  readonly weight?: number;
  /** A copy of the check's own setting. */
  readonly expect?: "one" | "some";
}
