/** Each volume with its replicas, and the progress of a resync or a verification. */
import { formatBytes, formatDuration } from "../../../base/format.ts";
import { protectionLines } from "../../protection.ts";
import { type Element, element } from "../tree.ts";
import { type Dashboard, replicaOn, type Replication, toneOf } from "./model.ts";
import { badge, quiet } from "./parts.ts";
import { integrityLines } from "../../integrity.ts";

/** Describes one volume. */
export function volumeItem(dashboard: Dashboard, replication: Replication): Element {
  const { volume: { name, size, peers, upToDate }, nodes, state, tone, walk } = replication;
  const replicas = nodes.map((node) => {
    const reported = replicaOn(dashboard, node, name);
    const disk = reported?.disk ?? peers.find((peer) => peer.node === node)?.disk ?? "Unknown";
    const missing = replicaOn(dashboard, replication.primary ?? "", name)?.outOfSyncBytes ?? 0;
    const isBehind = node !== replication.primary && missing > 0 && walk === null;
    return `${node}: ` + [
      ...(reported === undefined ? [] : [reported.role]),
      disk.endsWith("Unknown") ? "state unknown" : disk,
      ...(isBehind ? [`${formatBytes(missing)} out of sync`] : []),
      ...(isBehind || upToDate.includes(node) ? [] : ["out of sync"]),
    ].join(", ");
  });
  return element(
    "article",
    { class: "volume", "data-key": name },
    element(
      "h3",
      {},
      `Volume ${name} `,
      size !== undefined && element("span", { class: "quiet" }, `${formatBytes(size)} `),
      badge(state, tone),
    ),
    ...replicas.map((text) => quiet(text)),
    ...attachments(dashboard, replication),
    ...nodes.flatMap((node) => {
      const { integrity, protection } = replicaOn(dashboard, node, name) ?? {};
      const { now } = dashboard;
      return [...integrityLines(integrity, now), ...protectionLines(protection, now)]
        .map((line) => quiet(`${node}: ${line}`));
    }),
    walk && progress(walk),
  );
}

/** The Primary knows all attachments. Without it, each node reports its own. */
function attachments(dashboard: Dashboard, { volume, nodes, primary }: Replication): Element[] {
  const reported = [...nodes, primary ?? ""].flatMap((node) =>
    replicaOn(dashboard, node, volume.name)?.attachments ?? []
  );
  const states = new Map(
    [...volume.shared?.attachments ?? [], ...reported].map(({ node, state }) => [node, state]),
  );
  return [...states].sort().map(([node, state]) =>
    quiet(`Attachment on ${node} `, badge(state, toneOf(state)))
  );
}

function progress(walk: NonNullable<Replication["walk"]>): Element {
  const { what, doneBytes, totalBytes, bytesPerSecond } = walk;
  const share = totalBytes === 0 ? 1 : Math.min(1, doneBytes / totalBytes);
  const left = bytesPerSecond > 0
    ? `, ${formatBytes(bytesPerSecond)}/s, ` +
      `${formatDuration(1000 * Math.max(0, totalBytes - doneBytes) / bytesPerSecond)} left`
    : "";
  return element(
    "p",
    { class: "walk" },
    element("progress", { value: share.toFixed(3), "aria-label": what }),
    `${what}: ${Math.floor(100 * share)} %, ${formatBytes(doneBytes)} of ` +
      `${formatBytes(totalBytes)}${left}`,
  );
}
