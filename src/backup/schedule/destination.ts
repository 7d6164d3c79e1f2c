/** Looks up the configured destination of a copy in the memory of the local replica. */
import type { CopyKind } from "../../snapshot/names.ts";
import type { Config } from "../../config/types.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { isSeenBy, placeOf, seenAt, type Sighting } from "../../wire/copy_memory.ts";

interface Parts {
  readonly context: { readonly config: Config };
  readonly node: string;
  readonly volume: string;
  report(): VolumeReport | null;
}

/** `problem` is the result of this node, and `others` are the sightings of the other node. */
export function destinationOf(
  { context: { config }, node, volume, report }: Parts,
  kind: CopyKind,
): { version: number; accepted: number; problem: Sighting["problem"]; others: Sighting[] } {
  const memory = report()?.store?.copied?.memory?.[kind];
  const to = config.volumes.find(({ name }) => name === volume)?.[kind]?.to;
  const seen = memory && to ? seenAt(memory, placeOf(config.cluster.name, to)) : [];
  const own = seen.find((each) => isSeenBy(each, node));
  const others = seen.filter((each) => each !== own);
  const { version = 0, accepted = 0 } = memory ?? {};
  return { version, accepted, problem: own?.problem, others };
}
