/** The model of three hosts, with an origin whose data is copied and returned. */
import assert from "node:assert/strict";
import type {
  CopyState,
  HostFacts,
  OriginFacts,
  Survey,
  Target,
} from "../../../src/admin/apply/facts.ts";
import { Situation } from "../../../src/admin/apply/plan/situation.ts";
import type { Order } from "../../../src/admin/apply/requests.ts";
import { CommandError } from "../../../src/base/exit.ts";
import { configOf } from "../../config/sample.ts";
import { Killed, Model } from "./model.ts";

export const volume = (name: string, port: number) =>
  `[volumes.${name}]
size = "8MiB"
replicas.a = { disk = "/dev/a-${name}", address = "192.0.2.1:${port}" }
replicas.b = { disk = "/dev/b-${name}", address = "192.0.2.2:${port}" }
`;
export const BIND = '{ kind = "mount", path = "/var/mail", bind = "/srv/mail" }';
export const FILE = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
prefer = ["b"]
origin = "a"
resources = ["volume:data", "mount:/srv", ${BIND}, "systemd:app"]
${volume("data", 6941)}`;
export const DISK = "/dev/a-data";

/** The service on the origin writes a new version of its data before every order. */
export class Origin extends Model {
  copy: CopyState = "none";
  version = 0;
  facts: Partial<OriginFacts> = {};
  /** Further facts about the origin. */
  host: Partial<HostFacts> = {};

  constructor(file = FILE) {
    super();
    Object.assign(this.hosts.a!, { file, program: true });
  }

  override async survey(target: Target): Promise<Survey> {
    const { hosts: [a, ...others], ...rest } = await super.survey(target);
    const like = { uid: 8, gid: 8, mode: 0o2775 };
    const directories = [{ path: "/var/mail", kept: "/var/mail.before-bascule", like }];
    const originals = a!.replicas.map(({ volume }) => {
      const copy = volume === "data" ? this.copy : "none";
      return { volume, copy, isAside: copy === "complete", directories, flaws: [], ...this.facts };
    });
    const replicas = a!.replicas.map((it) =>
      it.disk.holds === "data" && this.copy !== "none"
        ? { ...it, disk: { ...it.disk, copy: this.copy } }
        : it
    );
    const layout = [{ path: "/srv", place: "" }, { path: "/var/mail", place: "mail" }];
    const open = { disk: DISK, folder: "/copies/data", kept: ["/kept/mail"], layout };
    const isReturnable = !this.hosts.a!.disks.get(DISK)?.replica;
    const openCopies = this.copy === "complete"
      ? [{ ...open, isComplete: true, volume: "data", isReturnable }]
      : [];
    return {
      ...rest,
      hosts: [{ ...a!, replicas, originals, openCopies, ...this.host }, ...others],
    };
  }

  /** Runs the command until it is about to give this order to a data node. */
  async killAt(action: Order["action"]): Promise<this> {
    this.beforeOrder = (order, node) => {
      if (order.action === action && node !== "w") throw new Killed();
    };
    await assert.rejects(this.apply("a"), Killed);
    this.beforeOrder = () => {};
    return this;
  }

  async situation(text = FILE): Promise<Situation> {
    const target = { config: configOf(text), text };
    const choices = { self: "a", release: "a", adopt: new Map(), ignoreChecks: false };
    return new Situation(target, await this.survey(target), choices);
  }

  override order(node: string, order: Order): Promise<void> {
    const { service, disks } = this.hosts.a!;
    if (service) this.version++;
    if (order.action === "adopt" && this.copy === "partial") assert.fail("the copy is incomplete");
    if (order.action === "remember" && order.pending === null && node === "a") {
      return super.order(node, order).then(() => void (this.copy = "none"));
    }
    if (
      !["copy-data", "finish-copy"].includes(order.action) && !("disk" in order && "files" in order)
    ) {
      return super.order(node, order);
    }
    this.beforeOrder(order, node);
    assert.deepEqual([node, disks.get(DISK)?.replica], ["a", undefined]);
    assert.equal(this.copy, order.action === "format" ? "none" : "partial");
    assert.ok(order.action !== "finish-copy" || !service);
    this.copy = order.action === "finish-copy" ? "complete" : "partial";
    disks.set(DISK, { data: `version ${this.version}` });
    return Promise.resolve();
  }
}

export const WITHOUT_GROUP = FILE.slice(0, FILE.indexOf("[groups.web]"));

/** A running cluster, in which the group of the copy can be stopped. */
export class Stoppable extends Origin {
  isStopped = false;

  override async status(node: string) {
    const status = await super.status(node);
    if (status === null || !this.isStopped) return status;
    const stop = { owner: null, state: "stopped", why: { rule: "operator-stop" }, resources: [] };
    return { ...status, groups: status.groups.map((it) => Object.assign(it, stop)) };
  }

  override order(node: string, order: Order): Promise<void> {
    if (order.action === "command" && order.command.type === "start") this.isStopped = false;
    if (order.action === "command" && order.command.type === "stop") this.isStopped = true;
    return super.order(node, order);
  }
}

/** Carries out the orders of an undo, and can lose the connection to a node. */
export class Undoing extends Stoppable {
  lost = "";
  readonly givenBack: string[] = [];
  /** The node whose replica has continued without the other one. */
  ahead = "";
  #keeper: string | null = null;
  /** The texts that the nodes have recorded as revisions. */
  readonly #texts = new Set<string>();

  /** A running cluster, whose file has gained the group. */
  static async running(file = FILE): Promise<Undoing> {
    const model = new Undoing(WITHOUT_GROUP);
    for (const host of Object.values(model.hosts)) host.service = false;
    await model.apply("a");
    model.hosts.a!.file = file.replace('prefer = ["b"]', "");
    return model;
  }

  /** Runs the command, and loses a node when this order is given to a data node. */
  async lose(node: string, action: Order["action"]): Promise<string> {
    this.beforeOrder = (order, to) => {
      if (order.action === action && to !== "w") this.lost = node;
    };
    return (await this.apply("a").then(() => assert.fail("no error"), (error) => error)).message;
  }

  #reach(node: string): void {
    if (node === this.lost) throw new CommandError(`${node}: the node does not respond`);
  }

  override async status(node: string) {
    this.#reach(node);
    return await super.status(node);
  }

  override async survey(target: Target): Promise<Survey> {
    const survey = await super.survey(target);
    for (const { node } of survey.hosts) this.#reach(node);
    this.#texts.add(target.text);
    const hosts = survey.hosts.map((host) => ({
      ...host,
      keeper: this.#keeper,
      texts: [...host.texts, ...this.#texts],
      replicas: host.replicas.map((it) =>
        it.disk.holds === "replica"
          ? { ...it, disk: { ...it.disk, isAhead: host.node === this.ahead } }
          : it
      ),
      ...host.node === "a" && this.host,
    }));
    return { ...survey, hosts };
  }

  override async order(node: string, order: Order): Promise<void> {
    this.#reach(node);
    const host = this.hosts[node]!;
    if (order.action === "name-keeper") this.#keeper = order.keeper;
    if (order.action === "remember") this.#keeper = null;
    if (!["retire-agent", "dissolve", "erase", "give-back"].includes(order.action)) {
      return await super.order(node, order);
    }
    this.beforeOrder(order, node);
    if (order.action === "retire-agent") host.running = null;
    if (order.action === "dissolve") delete host.disks.get(order.disk)!.replica;
    if (order.action !== "give-back") return;
    assert.equal(this.hosts.a!.disks.get(DISK)!.replica, undefined);
    this.givenBack.push(`${node} ${order.service}`);
    if (order.service === "volume:data") this.copy = "partial";
  }
}
