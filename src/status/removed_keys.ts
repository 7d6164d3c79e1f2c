/** The text with which the event log and `status` report a node that uses a removed key. */

import type { RemovedKey } from "./types.ts";

/** The problem, as one sentence. */
export function removedKeySummary({ node, key, refused }: RemovedKey): string {
  return refused
    ? `${node} IS REFUSED because it uses key ${key}, which was removed from the key file`
    : `${node} STILL USES KEY ${key}, which was removed from the key file, and is admitted until it ` +
      "goes offline";
}

/** The problem and the action. */
export function removedKeyText(removed: RemovedKey): string {
  const { node, refused } = removed;
  const action = refused
    ? `To admit ${node}, copy the current key file to it; its agent needs no restart`
    : `Copy the current key file to ${node}, or, to lock ${node} out now, run ` +
      '"bascule restart" on every other node';
  return `${removedKeySummary(removed)}. ${action}`;
}
