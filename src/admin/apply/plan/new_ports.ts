/** Finds the ports and addresses that a configuration begins to use, which the run tests first. */
import type { HostPort } from "../../../base/ip.ts";
import { publicEndOf } from "../../../config/constraints/link_addresses.ts";
import type { Config } from "../../../config/types.ts";
import type { HostFacts, Socket } from "../facts.ts";
import type { Situation } from "./situation.ts";

/** A port of a node. */
export interface End extends Socket {
  readonly node: string;
  readonly key: string;
  /** The ends with the same name talk to each other. */
  readonly network?: string;
  readonly reachedAt?: HostPort | null;
}

/** All ports of a configuration. */
export function endsOf({ nodes, volumes, status }: Config): End[] {
  const tcp = (node: string, key: string, { host, port }: HostPort): End => ({
    node,
    key,
    protocol: "TCP",
    host,
    port,
  });
  const links = nodes.flatMap(({ name: node, links }) =>
    links.flatMap((link, index): End[] =>
      "device" in link ? [] : [{
        ...tcp(node, `nodes.${node}.links`, link),
        ...{ protocol: "UDP", network: `link ${index}`, reachedAt: publicEndOf(link) },
      }]
    )
  );
  const replicas = volumes.flatMap(({ name, replicas, export: served }) =>
    replicas.flatMap(({ node, more = [], ...first }) => [
      ...[first, ...more].map(({ host, port }, index) => ({
        ...tcp(node, `volumes.${name}.replicas.${node}`, { host, port }),
        ...{ network: `volume ${name} ${index}`, reachedAt: { host, port } },
      })),
      ...served.tcp ? [tcp(node, `volumes.${name}.export`, served.tcp)] : [],
    ])
  );
  return [
    ...links,
    ...replicas,
    ...nodes.flatMap(({ name }) => status ? [tcp(name, "status.listen", status)] : []),
  ];
}

/**
 * The configurations whose ports a node has opened before, or may have open now. Null if they are
 * unknown.
 */
export function usedConfigs(situation: Situation, host: HostFacts | undefined): Config[] | null {
  if (host === undefined) return null;
  const { hasVoted, history } = host;
  const status = host.waitingAgent ?? host.status;
  // A broken link must not keep a stopped agent from being started.
  if (status === null) return hasVoted && (history.length > 0 || situation.status) ? null : [];
  const [running, pushed] = [status.config?.running, status.config?.pushed]
    .map((hash) => situation.known(hash ?? undefined)?.config);
  return running === undefined ? null : [running, pushed ?? running];
}

/** Whether a port is certain not to be one that its node already uses. */
export function isNew(situation: Situation, end: End): boolean {
  const isWildcard = ({ host }: End) => host === "0.0.0.0" || host === "::";
  return usedConfigs(situation, situation.host(end.node))?.flatMap(endsOf).every((old) =>
    old.node !== end.node || old.protocol !== end.protocol || old.port !== end.port ||
    old.host !== end.host && !isWildcard(old) && !isWildcard(end)
  ) ?? false;
}

/** The ids of the virtual IP addresses that no node has or may have, by the node that tests them. */
export function newAddresses(situation: Situation): Map<string, string[]> {
  const used = situation.hosts.map((host) => usedConfigs(situation, host));
  if (used.includes(null)) return new Map();
  const addressesIn = ({ groups }: Config) =>
    groups.flatMap(({ resources, candidates }) =>
      resources.filter((each) => each.kind === "ip").map((each) => ({ ...each, candidates }))
    );
  const old = used.flatMap((configs) => configs!.flatMap(addressesIn)).map(({ address }) =>
    address
  );
  const own = situation.hosts.flatMap(({ addresses = [] }) => addresses);
  const fresh = addressesIn(situation.config).filter(({ id, address, probe, provider }) =>
    probe !== false && !provider && !old.includes(address) && !own.includes(id)
  );
  const testers = Map.groupBy(
    fresh,
    ({ candidates }) => candidates.find((it) => situation.host(it)),
  );
  return new Map(
    [...testers].flatMap(([node, all]) => node ? [[node, all.map(({ id }) => id)]] : []),
  );
}
