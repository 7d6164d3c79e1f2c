/** Reads the tree of resources: primitives, groups, clones, bundles and templates. */

import type { Draft, VolumeDraft } from "../result/draft.ts";
import { addPing } from "../result/services.ts";
import { ONE_PRIMARY } from "../result/shared_volumes.ts";
import { type Item, OVERRIDDEN, type Severity } from "../tree/item.ts";
import { hyphenated } from "../tree/reasons.ts";
import { takeDuration, takeInteger, truthOf } from "../tree/values.ts";
import { enter, type Pairs, pairsOf, takeAttribute } from "./cib.ts";
import { ClusterStorage } from "./cluster_storage.ts";
import { whyNotPromoted } from "./promotable.ts";

/** A primitive or a bundle that becomes a resource. */
export interface Primitive {
  readonly id: string;
  readonly element: Item;
  /** The element and then its template, if it has one. */
  readonly sources: readonly Item[];
  readonly agent: { readonly kind: string; readonly provider: string; readonly type: string };
  readonly parameters: Pairs;
  /** The primitive's meta attributes, including inherited ones. */
  readonly meta: Pairs;
  /** The top-level resource that contains it. */
  readonly top: Item;
}

/** The resources to which an ID in a constraint refers. */
export interface Reference {
  /** The primitives in their start order. The list is empty if none becomes a resource. */
  readonly primitives: readonly Primitive[];
  /** If set, constraints on this ID are reported as not needed, with this reason. */
  readonly unneeded?: string;
}

/**
 * Each entry has a clone option, the value that matches bascule's behaviour, and the difference
 * that is reported for the other value.
 */
const CLONE_OPTIONS = [
  ["interleave", true, "a later group waits only for the instance on its own node"],
  ["ordered", false, "the instances start and stop independently of each other"],
  ["notify", false, "the resource agent is not notified when other instances start or stop"],
] as const;

/** The result of reading all resources. */
export class Resources {
  readonly primitives: Primitive[] = [];
  /** The resources of class `stonith`. */
  readonly fenceDevices: Primitive[] = [];
  readonly references = new Map<string, Reference>();
  /** The primitives of each Pacemaker group. */
  readonly sequences: (readonly Primitive[])[] = [];
  /** The clones that become groups with `everywhere = true`, each with its `clone-max`. */
  readonly clones = new Map<Item, Item | undefined>();
  /** The node attributes that ping resources set. */
  readonly pingAttributes = new Set(["pingd"]);
  readonly storage: ClusterStorage;
  readonly #templates: ReadonlyMap<string, Item>;

  constructor(elements: readonly Item[], defaults: Pairs, readonly draft: Draft) {
    const cloned = elements.filter(({ name }) => name === "clone").flatMap(leavesOf);
    this.storage = new ClusterStorage(cloned, draft);
    const templates = elements.filter(({ name }) => name === "template");
    this.#templates = new Map(templates.map((template) => [template.value, template]));
    for (const template of templates) template.dismissAll("no imported resource uses the template");
    for (const pair of defaults.values()) dismissIfOverridden(pair);
    for (const element of elements) this.#read(element, element, defaults);
  }

  #read(element: Item, top: Item, inherited: Pairs): readonly Primitive[] {
    if (!isResource(element)) return [];
    const id = element.value;
    // pcs lists a cloned fencing device twice.
    if (this.references.has(id) && this.references.get(id)!.unneeded === undefined) {
      element.refuse(`two resources have the ID ${JSON.stringify(id)}`);
    }
    const reference = this.#dismissLayer(element) ??
      (element.name === "primitive" || element.name === "bundle"
        ? this.#readPrimitive(element.take(1), top, inherited)
        : this.#readContainer(element.take(1), top, inherited));
    this.references.set(id, reference);
    return reference.primitives;
  }

  /**
   * Marks an element as not needed if its resources only support a cluster file system, which a shared volume now
   * does.
   */
  #dismissLayer(element: Item): Reference | undefined {
    const reasons = leavesOf(element).map((leaf) => this.storage.whyUnneeded(leaf));
    const [unneeded] = reasons;
    if (unneeded === undefined || reasons.includes(undefined)) return undefined;
    element.dismissAll(unneeded);
    return this.#skip(element, { primitives: [], unneeded });
  }

  #readContainer(element: Item, top: Item, inherited: Pairs): Reference {
    const own = metaOf(element, new Map(pairsOf(element, "instance_attributes")));
    const members = element.children.filter(isResource);
    if (element.name !== "group") {
      const leaves = leavesOf(element);
      const types = leaves.map((leaf) => this.#agentOf(leaf).type);
      const isFencing = leaves.every((leaf) => this.#agentOf(leaf).kind === "stonith");
      const isBuiltIn = isFencing || types.every((type) => type === "drbd" || isPing(type));
      const others = types.filter((_, at) =>
        !this.storage.volumeOf(leaves[at]!) && !this.storage.whyUnneeded(leaves[at]!)
      );
      const loss = isBuiltIn ? undefined : whyNoClone(element, own, others);
      if (loss !== undefined) {
        element.lose(loss.why, loss.severity);
        this.draft.hasLeftOutService = true;
        // A group of cloned resources can contain the ping resource.
        for (const leaf of leaves.filter((_, index) => isPing(types[index]!))) {
          this.#readPrimitive(leaf, top, inherited);
        }
        return this.#skip(element);
      }
      if (isBuiltIn) readCloneOptions(own, leaves.flatMap((it) => this.storage.promotedBy(it)));
      else this.#readClone(element, own);
    }
    const meta = new Map([...inherited, ...own]);
    const primitives = members.flatMap((member) => this.#read(member, top, meta));
    if (element.name === "group") this.sequences.push(primitives);
    const unneeded = this.references.get(members[0]?.value ?? "")?.unneeded;
    return { primitives, ...primitives.length === 0 && unneeded && { unneeded } };
  }

  /** A clone with a single instance becomes an ordinary group. */
  #readClone(element: Item, meta: Pairs): void {
    const most = meta.get("clone-max");
    if (most === undefined || takeInteger(most) !== 1) this.clones.set(element, most);
    for (const name of ["promotable", "clone-node-max"]) meta.get(name)?.take(1);
    for (const [name, usual, how] of CLONE_OPTIONS) {
      const pair = meta.get(name);
      if (pair !== undefined && truthOf(pair.takeValue()) !== usual) pair.requires(how);
    }
  }

  /** Lets constraints refer to the contents of an element that is not carried over. */
  #skip(element: Item, reference: Reference = { primitives: [] }): Reference {
    for (const member of element.children.filter(isResource)) {
      this.references.set(member.value, this.#skip(member, reference));
    }
    return reference;
  }

  #sourcesOf(element: Item): readonly Item[] {
    const name = takeAttribute(element, "template");
    if (name === undefined) return [element];
    const template = this.#templates.get(name) ?? element.refuse(`there is no template ${name}`);
    return [element, template.take(1)];
  }

  #agentOf(element: Item): Primitive["agent"] {
    const sources = this.#sourcesOf(element);
    const [kind = "", provider = "", type = ""] = ["class", "provider", "type"].map((name) =>
      sources.map((source) => takeAttribute(source, name)).find(Boolean)
    );
    if (element.name === "bundle") return { kind: "bundle", provider, type };
    if (kind === "" || type === "") element.refuse(`${element.value} has no class or no type`);
    return { kind, provider, type };
  }

  #readPrimitive(element: Item, top: Item, inherited: Pairs): Reference {
    const sources = this.#sourcesOf(element);
    const agent = this.#agentOf(element);
    const parameters = new Map<string, Item>();
    const meta = new Map(inherited);
    for (const source of sources.toReversed()) {
      const own = new Map(pairsOf(source, "instance_attributes"));
      for (const [name, pair] of metaOf(source, own)) meta.set(name, pair);
      for (const [name, pair] of own) {
        parameters.get(name)?.dismiss(OVERRIDDEN);
        parameters.set(name, pair);
      }
    }
    if (agent.kind === "ocf" && isPing(agent.type)) {
      this.#readPing(sources, parameters, meta);
      return { primitives: [], unneeded: "every node pings the targets at all times" };
    }
    if (agent.kind === "bundle") this.#skip(element);
    const primitive = { id: element.value, element, sources, agent, parameters, meta, top };
    if (agent.kind === "stonith") {
      this.fenceDevices.push(primitive);
      return { primitives: [], unneeded: "every data node can use every fence device" };
    }
    this.primitives.push(primitive);
    return { primitives: [primitive] };
  }

  #readPing(sources: readonly Item[], parameters: Pairs, meta: Pairs): void {
    const hosts = parameters.get("host_list");
    if (this.draft.cluster.ping.size > 0) {
      hosts?.requires(
        "all ping targets are merged in [cluster]; a group can have its own ping list",
      );
    }
    if (hosts !== undefined) addPing(this.draft, hosts, hosts.takeValue().match(/[^\s,]+/g) ?? []);
    this.pingAttributes.add(parameters.get("name")?.takeValue() ?? "pingd");
    parameters.get("multiplier")?.dismiss("nodes are compared by the number of targets they reach");
    const timing = "ping_interval (1 s) and ping_settle in [cluster] set the timing";
    const dampen = parameters.get("dampen");
    if (dampen !== undefined) {
      const { cluster } = this.draft;
      cluster.pingSettle ??= Math.max(3000, takeDuration(dampen));
      if (cluster.pingSettle !== takeDuration(dampen)) {
        dampen.differs("all groups share the ping_settle of [cluster], which is at least 3 s");
      }
    }
    for (const name of ["attempts", "timeout"]) parameters.get(name)?.lose(timing, "difference");
    for (const op of sources.flatMap(operationsOf)) dismissOperation(op, timing);
    const role = meta.get("target-role");
    if (/^stopped$/i.test(role?.takeValue() ?? "")) role!.differs("the targets are pinged anyway");
  }
}

/** The `op` elements of a primitive or a template. */
export function operationsOf(source: Item): Item[] {
  return enter(source, "operations").flatMap((operations) => operations.all("op"));
}

/** Marks an operation and its usual attributes as not needed. */
export function dismissOperation(op: Item, why: string): void {
  op.dismiss(why);
  for (const name of ["name", "interval", "timeout", "role"]) op.attribute(name)?.take(1);
  if (op.attribute("on-fail")?.value === "restart") takeAttribute(op, "on-fail");
}

/** The meta attributes that are inherited, and that old versions kept among the parameters. */
const INHERITED = /^(target-role|resource-stickiness|migration-threshold|failure-timeout)$/;
const OLD_META = /^(is-managed|(clone|master)-(node-)?max|globally-unique|allow-migrate)$/;

function dismissIfOverridden(pair: Item): void {
  if (INHERITED.test(hyphenated(pair.name))) pair.dismiss("no imported resource inherits it");
}

/** The meta attributes of an element, including those that it removes from `parameters`. */
function metaOf(element: Item, parameters: Map<string, Item>): Pairs {
  const meta = new Map(pairsOf(element, "meta_attributes"));
  for (const [written, pair] of parameters) {
    const name = hyphenated(written);
    const hasAgent = element.name === "primitive" || element.name === "template";
    if (hasAgent && !INHERITED.test(name) && !OLD_META.test(name)) continue;
    parameters.delete(written);
    if (meta.has(name)) pair.dismiss(OVERRIDDEN);
    else meta.set(name, pair);
  }
  meta.forEach(dismissIfOverridden);
  return meta;
}

function isResource({ name, form }: Item): boolean {
  return form === "statement" && /^(primitive|group|clone|master(_slave)?|bundle)$/.test(name);
}

function leavesOf(element: Item): Item[] {
  return element.name === "primitive"
    ? [element]
    : element.children.filter(isResource).flatMap(leavesOf);
}

function isPing(type: string): boolean {
  return type === "ping" || type === "pingd";
}

/** The options of a clone of DRBD or of ping, both of which are built in. */
function readCloneOptions(meta: Pairs, volumes: readonly VolumeDraft[]): void {
  for (const [name, pair] of meta) {
    if (/^(master|promoted)-max$/.test(name) && takeInteger(pair) > 1) {
      for (const volume of volumes) volume.shared = true;
      pair.requires(ONE_PRIMARY);
    } else if (
      /^(promotable|notify|interleave|ordered|(clone|master|promoted)-(node-)?max)$/.test(name)
    ) {
      pair.take(1);
    }
  }
}

function whyNoClone(
  element: Item,
  meta: Pairs,
  agents: readonly string[],
): { why: string; severity: Severity } | undefined {
  if (element.name.startsWith("master") || truthOf(meta.get("promotable")?.value)) {
    return { why: whyNotPromoted(agents), severity: "obstacle" };
  }
  const types = agents.join(", ");
  if (/Filesystem|IPaddr|IPv6addr|controld|dlm|o2cb|LVM|lvmlockd|clvm|drbd/.test(types)) {
    const why =
      `this clone of ${types} shares storage or an address between nodes, which bascule ` +
      "supports only for OCFS2 or a single GFS2 directly on an imported DRBD resource. Do not " +
      "start it at boot; use a single instance in a group instead";
    return { why, severity: "obstacle" };
  }
  const perNode = meta.get("clone-node-max")?.value ?? "1";
  if (!truthOf(meta.get("globally-unique")?.value) && perNode === "1") return undefined;
  const why =
    `the instances of this clone of ${types} differ from each other; write one group for each`;
  return { why, severity: "failover" };
}
