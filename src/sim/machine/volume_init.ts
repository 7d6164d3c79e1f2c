/** The settings with which a simulated agent opens a replica. */
import { DEFAULT_DISK_TIMEOUT, type VolumeConfig } from "../../config/types.ts";
import type { VolumeInit } from "../../volume/types.ts";
import type { Disk } from "../hardware/disk.ts";
import type { PlaneHost } from "./plane_host.ts";

/** Each call draws from the world's random stream. */
export function volumeInit(config: VolumeConfig, machine: PlaneHost, disk: Disk): VolumeInit {
  const { world } = machine;
  return {
    name: config.name,
    node: machine.name,
    size: disk.place.configuredSize,
    internalMetadata: disk.place.internal,
    protocol: config.protocol,
    soleBoot: config.soleBoot,
    timeout: config.timeout,
    resync: config.resync,
    verify: config.verify,
    afterSplitBrain: config.afterSplitBrain,
    survivor: world.options.mode === "survivor",
    wallClock: machine.world.now,
    onIoError: config.onIoError,
    diskTimeout: config.diskTimeout ?? DEFAULT_DISK_TIMEOUT,
    peers: config.replicas.map(({ node }) => node).filter((node) => node !== machine.name),
    bootId: machine.bootId,
    probesDisk: world.options.seals,
    volatileCache: disk.volatileCache,
    cacheLost: disk.lostCache,
    freshStorage: `${machine.name}-${world.random.below(2 ** 32)}`,
    sessionSeed: world.random.below(2 ** 31),
    now: machine.now,
  };
}
