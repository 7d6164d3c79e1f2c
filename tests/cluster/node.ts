/** A simulated machine, extended so that tests can inspect and manipulate it. */
import assert from "node:assert/strict";
import type { ClusterState } from "../../src/cluster/cluster.ts";
import type { LogEvent } from "../../src/protocol/messages.ts";
import type { Config } from "../../src/config/types.ts";
import type { DataPlane } from "../../src/sim/machine/data_plane.ts";
import type { Disk } from "../../src/sim/hardware/disk.ts";
import { Machine } from "../../src/sim/machine/machine.ts";
import { createReplica } from "../../src/sim/hardware/replica.ts";
import type { World } from "../../src/sim/world.ts";
import { SUPERBLOCK_OFFSETS } from "../../src/volume/disk/layout.ts";
import {
  encodeSuperblock,
  newestSuperblock,
  type Superblock,
} from "../../src/volume/disk/superblock.ts";
import type { ResourceBase } from "../../src/config/resource_types.ts";

/**
 * Replaces the services of each group with IP addresses, which respond only while the core allows
 * it.
 */
export function withAddresses(config: Config): Config {
  const address = { kind: "ip", address: "192.0.2.3", prefix: 24, family: 4 } as const;
  const groups = config.groups.map((group) => ({
    ...group,
    resources: group.resources.map((each) =>
      ["volume", "ip", "vm"].includes(each.kind) ? each : { ...each as ResourceBase, ...address }
    ),
  }));
  return { ...config, groups };
}

export class Node extends Machine {
  /** The content of the node's configuration file. */
  file: Config;
  /** The events that the node has logged, across all restarts. */
  readonly notes: LogEvent[] = [];
  /** Answers to commands, by their ids: the error, or null. */
  readonly commands = new Map<number, string | null>();
  /** Whether the node's last agent process exited cleanly. */
  shutdownDone = false;

  constructor(world: World, index: number, rate: number, file: Config) {
    super(world, index, rate, new Map());
    this.file = file;
    if (file.volumes[0]?.replicas.some(({ node }) => node === this.name)) this.newDisk();
  }

  protected override configuration(): Config {
    return withAddresses(this.file);
  }

  override ended(): void {
    super.ended();
    this.shutdownDone = true;
  }

  /** The state of the cluster core, or null if no agent is running. */
  get state(): ClusterState | null {
    return this.agent?.state ?? null;
  }

  /** The data plane of the volume `data`, or null if the volume is not open. */
  get plane(): DataPlane | null {
    return this.agent?.volumes.get("data")?.plane ?? null;
  }

  get disk(): Disk {
    return this.disks.get("data")!;
  }

  get superblock(): Superblock {
    return newestSuperblock(this.disk.metadata).superblock!;
  }

  /** Installs a blank replica. The first one has the ID `replica-NAME-1`. */
  newDisk(): void {
    const { file: { volumes: [volume] }, name, world: { random } } = this;
    const disk = createReplica(volume!, name, ++this.diskCount, false, true, random.fork());
    this.disks.set("data", disk);
  }

  /**
   * Modifies the superblock while the agent is stopped. `generation` sets the current generation.
   */
  plant({ generation, ...change }: Partial<Superblock> & { generation?: string }): void {
    assert.equal(this.agent, null, "an open volume does not read its superblock again");
    const { superblock, disk: { metadata } } = this;
    const { generations } = superblock;
    const current = generation ?? generations.current;
    const planted = { ...superblock, generations: { ...generations, current }, ...change };
    for (const at of SUPERBLOCK_OFFSETS) metadata.set(encodeSuperblock(planted, 1), at);
  }
}
