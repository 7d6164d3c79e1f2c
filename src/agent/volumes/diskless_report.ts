/** The report that the cluster receives for a volume without a Worker. */
import type { VolumeReport } from "../../volume/types.ts";

/** Returns the report for a replica whose disk cannot be read. */
export function diskless(): VolumeReport {
  return {
    size: 0,
    memory: { bitmap: 0, log: 0 },
    replicaId: "",
    disk: "Diskless",
    generation: "",
    epoch: 0,
    unclean: false,
    blank: "no",
    role: "Secondary",
    sole: null,
    pending: null,
    frozen: false,
    throughPeer: false,
    peers: [],
  };
}
