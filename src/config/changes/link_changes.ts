/** Determines whether the nodes keep hearing each other while their links change. */
import type { Config } from "../types.ts";

/**
 * Whether a node keeps one link to every other node unchanged at both ends. The nodes apply a push
 * at different times, and need that link to learn of it and to renew their leases in between.
 */
export function staysConnected(running: Config, next: Config, self: string): boolean {
  const paths = ({ nodes }: Config, peer: string) => {
    const [own = [], its = []] = [self, peer].map((node) =>
      nodes.find(({ name }) => name === node)?.links
    );
    return new Set(own.slice(0, its.length).map((link, at) => JSON.stringify([link, its[at]])));
  };
  return running.nodes.filter(({ name }) => name !== self).every(({ name }) => {
    const after = paths(next, name);
    return after.size === 0 || !paths(running, name).isDisjointFrom(after);
  });
}

/** Whether two nodes would lose every link to each other. */
export function splitsCluster(running: Config, next: Config): boolean {
  return running.nodes.some(({ name }) => !staysConnected(running, next, name));
}
