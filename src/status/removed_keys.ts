/** The text with which the event log and `status` report a node that uses a removed key. */

import type { RemovedKey } from "./types.ts";

/** The problem, its consequence and the action. */
export function removedKeyText({ node, key, refused }: RemovedKey): string {
  return refused
    ? `${node} IS REFUSED because it uses key ${key}, which was removed from the key file. To admit ` +
      `${node}, copy the current key file to it; its agent needs no restart`
    : `${node} STILL USES KEY ${key}, which was removed from the key file, and is admitted until it ` +
      `goes offline. Copy the current key file to ${node}, or, to lock ${node} out now, run ` +
      '"bascule restart" on every other node';
}
