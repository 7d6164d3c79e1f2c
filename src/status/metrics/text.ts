/**
 * Converts the status document to the Prometheus text format (version 0.0.4). Times are in seconds
 * and sizes are in bytes. The other files of this folder define the metrics, and
 * docs/reference/api.md describes each one. The names and labels of released metrics never change.
 *
 * @module
 */
import type { StatusDocument } from "../types.ts";
import { ATTACHMENT_METRICS } from "./attachments.ts";
import { CLUSTER_METRICS } from "./cluster.ts";
import { GROUP_METRICS } from "./groups.ts";
import { HEALTH_METRICS } from "./health.ts";
import { POWER_METRICS } from "./power.ts";
import type { Metric, Metrics, Sample } from "./metric.ts";
import { SNAPSHOT_METRICS } from "./snapshots.ts";
import { VOLUME_METRICS } from "./volumes.ts";
import { ENDPOINT_METRICS } from "./endpoints.ts";

/** The content type of the text format. */
export const METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8";

/** All metrics. */
export const METRICS: Metrics = {
  ...HEALTH_METRICS,
  ...POWER_METRICS,
  ...CLUSTER_METRICS,
  ...GROUP_METRICS,
  ...ENDPOINT_METRICS,
  ...VOLUME_METRICS,
  ...ATTACHMENT_METRICS,
  ...SNAPSHOT_METRICS,
};

/** The response to `GET /metrics`. A metric without samples is omitted. */
export function metricsText(document: StatusDocument): string {
  return Object.entries(METRICS).flatMap(([key, metric]) => {
    const name = `bascule_${key}`;
    const samples = metric.samples(document).filter(({ value }) => value !== undefined);
    if (samples.length === 0) return [];
    return [
      `# HELP ${name} ${metric.help}\n# TYPE ${name} ${metric.type}\n`,
      ...samples.map((sample) => line(name, metric, sample)),
    ];
  }).join("");
}

function line(name: string, metric: Metric, { labels, value, suffix }: Sample): string {
  const pairs = labels.map((text, index) => `${metric.labels[index] ?? "le"}="${escaped(text)}"`);
  const selector = pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
  return `${name}${suffix ?? ""}${selector} ${Number(value)}\n`;
}

/** The format has only these three escapes, so the `\t` of JSON would not be read as a tab. */
function escaped(text: string): string {
  return text.replace(/[\\"\n]/g, (found) => found === "\n" ? "\\n" : `\\${found}`);
}
