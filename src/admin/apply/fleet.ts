/** The sessions on all nodes for the duration of one run. */
import { resolve } from "node:path";
import { decodeStatus } from "../../api/released_answers.ts";
import type { Config } from "../../config/types.ts";
import type { StatusDocument } from "../../status/types.ts";
import { CommandError } from "../../base/exit.ts";
import { addressesOf, boundAddressesOf } from "../own_addresses.ts";
import { Disconnected } from "../remote/channel.ts";
import { type CopyOptions, onAll, pack } from "../remote/copy.ts";
import type { FileTransfer } from "../remote/messages.ts";
import { Connection } from "./connection.ts";
import type { HostFacts, Login, Survey, Target } from "./facts.ts";
import type { Nodes } from "./ports.ts";
import type { Order, Request } from "./requests.ts";

/**
 * The real nodes. Each stays locked against other runs and copies until the fleet is disposed of.
 */
export class Fleet implements Nodes, AsyncDisposable {
  readonly #config: Config;
  readonly #options: CopyOptions;
  readonly #members: readonly Login[];
  /** Null for a removed node that cannot be reached. */
  readonly #connections = new Map<string, Connection | null>();
  readonly #parcels = new Map<Target, (node: string) => FileTransfer[]>();

  constructor(config: Config, options: CopyOptions) {
    this.#config = config;
    this.#options = options;
    this.#members = config.nodes.filter(({ name }) => !options.without.includes(name))
      .map((node) => ({
        name: node.name,
        addresses: addressesOf(node),
        bound: boundAddressesOf(node),
      }));
  }

  /** Connects to every node and locks it. */
  async open(self: string): Promise<void> {
    const file = resolve(this.#config.file);
    await onAll(this.#members, async (login) => {
      const connection = login.name === self
        ? Connection.local({ ...login, file, paths: this.#options.paths })
        : Connection.remote({ ...login, file, paths: {} }, this.#options, true);
      this.#connections.set(login.name, await connection);
    }, () => "Nothing was changed");
    // With a fixed order, one of two simultaneous runs gets all the locks.
    for (const node of [...this.#connections.keys()].sort()) {
      await this.#ask(node, { action: "lock" });
    }
  }

  async survey(target: Target): Promise<Survey> {
    const parcelsFor = this.#parcels.get(target) ?? await this.#pack(target);
    const { hash } = target.config;
    const answers = await onAll(
      this.#members,
      ({ name }) =>
        this.#connections.get(name)!.ask({ action: "survey", hash, parcels: parcelsFor(name) }),
      () => "No plan can be made without the state of every node",
    ) as HostFacts[];
    // The executable on a node may be an earlier release, which passes the status on as it is.
    const hosts = answers.map((it) => ({ ...it, status: it.status && decodeStatus(it.status) }));
    const leaving: Login[] = [];
    for (const login of removedNodes(target.config, hosts)) {
      if (await this.#runsAgent(login)) leaving.push(login);
    }
    return { hosts, leaving };
  }

  async status(node: string): Promise<StatusDocument | null> {
    try {
      const status = await this.#ask(node, { action: "status" }) as StatusDocument | null;
      return status && decodeStatus(status);
    } catch (error) {
      if (error instanceof CommandError && !(error.cause instanceof Disconnected)) return null;
      throw error;
    }
  }

  async order(node: string, order: Order): Promise<void> {
    await this.#ask(node, order);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#connections.values().map((each) => each?.close()));
  }

  #ask(node: string, request: Request): Promise<unknown> {
    return this.#connections.get(node)!.ask(request).catch((cause) => {
      if (!(cause instanceof CommandError)) throw cause;
      throw new CommandError(`${node}: ${cause.message}`, cause.exitCode, { cause });
    });
  }

  /** The files are read once, so that an edit during the run cannot become a part of it. */
  async #pack(target: Target): Promise<(node: string) => FileTransfer[]> {
    const packed = await pack(target.config, this.#options, target.config === this.#config);
    const base64 = new TextEncoder().encode(target.text).toBase64();
    const parcelsFor = (node: string) =>
      packed(node).map((each) => each.kind === "configuration" ? { ...each, base64 } : each);
    this.#parcels.set(target, parcelsFor);
    return parcelsFor;
  }

  /** The address of a removed node may by now belong to its successor, or to another cluster. */
  async #runsAgent(login: Login): Promise<boolean> {
    if (!this.#connections.has(login.name)) {
      const identity = { ...login, file: resolve(this.#config.file), paths: {} };
      const connection = await Connection.remote(identity, this.#options, false).catch(() => null);
      this.#connections.set(login.name, connection);
    }
    const status = this.#connections.get(login.name) && await this.status(login.name);
    return status?.node === login.name && status.cluster === this.#config.cluster.name;
  }
}

function removedNodes({ nodes }: Config, hosts: readonly HostFacts[]): Login[] {
  const all = hosts.flatMap(({ status, pending }) => [
    ...pending?.leaving ?? [],
    ...(status?.nodes ?? []).filter(({ state }) => state !== "offline").map(({ name, links }) => ({
      name,
      addresses: links.flatMap(({ address }) =>
        /^udp:\/\/(?:\[(.*)\]|([^:]*))/.exec(address)?.slice(1).find(Boolean) ?? []
      ),
    })),
  ]).filter((login) => !nodes.some(({ name }) => name === login.name));
  return [...new Map(all.map((login) => [login.name, login])).values()];
}
