/** A cluster whose groups and volumes are changed by pushes, while a client writes to each volume. */
import assert from "node:assert/strict";
import type { Config, QuorumMode } from "../../src/config/types.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { CHECKED, execute, MODES, submit } from "./operator.ts";
import { SUPPORTED_PROTOCOLS } from "../../src/protocol/versions.ts";
import { World } from "./world.ts";
import { createReplica } from "../../src/sim/hardware/replica.ts";

const VOLUMES = ["data", "logs"];

/** Builds a file from a text such as `web=data,db;app=job`. Other words than volumes are services. */
function fileOf(mode: QuorumMode, layout: string): Config {
  const config = makeConfig({ ...MODES[mode], hash: layout, failureTimeout: 3 * DEADTIME });
  const [volume, service] = config.groups[0]!.resources;
  const groups = layout.split(";").map((part) => {
    const [name, ...words] = part.split(/[=,]/);
    const resources = words.map((word) =>
      VOLUMES.includes(word)
        ? { ...volume!, id: `volume:${word}`, volume: word }
        : { ...service!, id: `process:${word}` }
    );
    return { ...config.groups[0]!, name: name!, resources };
  });
  const volumes = VOLUMES.filter((name) => layout.includes(name)).map((name) => ({
    ...config.volumes[0]!,
    name,
  }));
  return { ...config, hash: layout.replace(/\W/g, "-"), groups, volumes };
}

export class LiveCluster {
  readonly world: World;
  readonly #mode: QuorumMode;
  /** Each write goes to a block of its own, so that a loss stays visible. */
  readonly #acknowledged = new Map(VOLUMES.map((name) => [name, [] as number[]]));
  #block = 4;

  constructor(mode: QuorumMode, layout: string) {
    this.#mode = mode;
    const world = this.world = new World({ config: fileOf(mode, "web=data,logs"), ...CHECKED });
    world.client.stop();
    for (const node of world.nodes.values()) {
      node.speaks = SUPPORTED_PROTOCOLS;
      node.file = fileOf(mode, layout);
      if (!node.disks.has("data")) continue;
      const [logs, random] = [world.config.volumes[1]!, node.world.random.fork()];
      node.disks.set("logs", createReplica(logs, node.name, 1, false, true, random));
    }
    world.startAll();
    world.run(1.5 * DEADTIME);
    world.watch = () => {
      const active = [...world.nodes.values()].flatMap(({ agent }) =>
        [...agent?.groups.values() ?? []].flatMap((group) => group.active)
      );
      if (new Set(active).size < active.length) assert.fail(`${active}\n${world.recentEvents()}`);
    };
    this.#write();
    world.run(DEADTIME / 2);
  }

  /** Copies a file to the nodes whose agents run, or to these nodes. */
  copy(layout: string, nodes = this.#online): string {
    const file = fileOf(this.#mode, layout);
    this.world.copy(file, nodes);
    return file.hash;
  }

  push(layout: string): string | null {
    return execute(this.world, this.#online[0]!, { type: "push", hash: this.copy(layout) });
  }

  beginPush(layout: string): void {
    submit(this.world, "b", { type: "push", hash: this.copy(layout) });
  }

  /** Whether, within some time, the groups of a layout run and all their volumes take writes. */
  serves(layout: string, deadtimes = 15): boolean {
    const [{ world }, { groups, volumes }] = [this, fileOf(this.#mode, layout)];
    const counts = () => volumes.map(({ name }) => this.#acknowledged.get(name)!.length);
    for (let left = 2 * deadtimes; left > 0; left--) {
      const before = counts();
      world.run(DEADTIME / 2);
      const runs = groups.every(({ name, resources }) => {
        const shell = world.nodes.get(world.owner(name) ?? "")?.agent?.groups.get(name);
        const running = shell?.resources().filter(({ state }) => state === "running");
        return running?.map(({ id }) => id).join() === resources.map(({ id }) => id).join();
      });
      if (runs && counts().every((count, at) => count > before[at]!)) return true;
    }
    return false;
  }

  /** The layout is served, and each Primary has every write that its volume has acknowledged. */
  assertServes(layout: string, when = ""): void {
    assert.ok(this.serves(layout), `${layout} is down ${when}\n${this.world.recentEvents()}`);
    for (const { name, node } of this.#primaries) {
      const { cache } = node.disks.get(name)!;
      assert.deepEqual(this.#acknowledged.get(name)!.filter((it) => cache[it] !== it), [], when);
    }
  }

  /** Milliseconds from now to just after each step that the cluster takes within a deadtime. */
  steps(): number[] {
    const [{ world }, times] = [this, new Set<number>()];
    const began = world.now;
    let seen = "";
    world.watch = () => {
      const progress = [...world.nodes.values()].map(({ voterLog, agent }) => [
        voterLog.filter(({ kind }) => kind === "accept").length,
        agent!.state.pushed.hash,
        [...agent!.groups.values()].map(({ active }) => active),
        [...agent!.volumes.values()].map(({ plane }) => [plane?.state.role, plane?.state.pending]),
      ]).join();
      if (progress !== seen) times.add(world.now - began + 1e-6);
      seen = progress;
    };
    world.run(DEADTIME);
    return [...times];
  }

  get #online(): string[] {
    return [...this.world.nodes.values()].filter(({ agent }) => agent).map(({ name }) => name);
  }

  get #primaries() {
    return [...this.world.nodes.values()].flatMap((node) =>
      [...node.agent?.volumes ?? []].flatMap(([name, { plane }]) =>
        plane?.serving && !plane.state.frozen ? [{ name, node, plane }] : []
      )
    );
  }

  #write(): void {
    const primaries = this.#primaries;
    const first = primaries.length > 0 ? this.#block++ : 0;
    for (const { name, plane } of primaries) {
      const answered = (errno: number) =>
        void (errno === 0 && this.#acknowledged.get(name)!.push(first));
      plane.turn(() =>
        plane.submit({
          kind: RequestKind.Write,
          first,
          blocks: 1,
          value: first,
          fua: true,
          answered,
        })
      );
    }
    this.world.node("a").world.schedule.after(DEADTIME / 5, () => this.#write());
  }
}
