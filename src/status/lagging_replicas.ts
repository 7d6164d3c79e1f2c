/** The replicas that a resync is about to bring up to date, and the cluster after that. */
import { Survey } from "./health/survey.ts";
import type { StatusDocument } from "./types.ts";

/** A replica that is reachable and usable, but does not have every write yet. */
export interface Lag {
  readonly volume: string;
  readonly node: string;
}

/** The replicas that are expected to catch up without an administrator. */
export function laggingReplicas(status: StatusDocument): Lag[] {
  // A node whose disk has failed is not connected, so only its own report shows that.
  const failed = new Survey(status).reports("disk-failed");
  return status.volumes.flatMap(({ name, upToDate, peers, role, disk, split, standAlone }) => {
    if (split !== undefined || standAlone !== undefined || upToDate.length === 0) return [];
    if (!upToDate.some((node) => isReachable(status, node))) return [];
    const replicas = role === "Unknown" ? peers : [{ node: status.node, disk }, ...peers];
    return replicas
      .filter(({ node, disk }) =>
        !upToDate.includes(node) && disk !== "Diskless" && isReachable(status, node)
      )
      .filter(({ node }) => !failed.some((each) => each.name === name && each.node === node))
      .map(({ node }) => ({ volume: name, node }));
  });
}

/** The document as it will be when those replicas have caught up. */
export function afterResyncs(status: StatusDocument): StatusDocument {
  const lags = laggingReplicas(status);
  return {
    ...status,
    volumes: status.volumes.map((volume) => ({
      ...volume,
      upToDate: [
        ...volume.upToDate,
        ...lags.filter((lag) => lag.volume === volume.name).map(({ node }) => node),
      ],
    })),
    groups: status.groups.map((group) => ({
      ...group,
      candidates: (group.candidates ?? []).map((candidate) => {
        const { objection, ...rest } = candidate;
        const catchesUp = objection?.code === "replica" &&
          lags.some(({ node, volume }) =>
            node === rest.node && group.resources.some(({ id }) => id === `volume:${volume}`)
          );
        return catchesUp ? { ...rest, against: null } : candidate;
      }),
    })),
  };
}

function isReachable({ nodes }: StatusDocument, node: string): boolean {
  return nodes.some(({ name, state }) => name === node && state !== "offline");
}
