/**
 * The frames and legends of the graphs. The legends give the current and the highest values as text.
 * The browser draws the curves from `/history.json`.
 */
import { formatBytes, formatMilliseconds } from "../../../base/format.ts";
import { type Element, element } from "../tree.ts";
import type { Series, Value } from "./history.ts";

const FORMATS = {
  rate: (value: number) => `${formatBytes(value)}/s`,
  bytes: formatBytes,
  milliseconds: formatMilliseconds,
};

interface Curve {
  readonly value: Value;
  readonly label: string;
  readonly unit: keyof typeof FORMATS;
}

const GRAPHS: Readonly<Record<string, readonly Curve[]>> = {
  "Throughput": [
    { value: "write", label: "Write", unit: "rate" },
    { value: "read", label: "Read", unit: "rate" },
  ],
  "Average latency": [
    { value: "writeMs", label: "Write", unit: "milliseconds" },
    { value: "readMs", label: "Read", unit: "milliseconds" },
  ],
  "Resync": [
    { value: "outOfSync", label: "Out of sync", unit: "bytes" },
    { value: "resync", label: "Rate", unit: "rate" },
  ],
};

/** The section with all graphs. */
export function graphs(series: Series): Element {
  const figures = Object.entries(GRAPHS).map(([title, curves]) =>
    element(
      "figure",
      { class: "panel" },
      element("h2", {}, title),
      element("div", {
        class: "graph",
        tabindex: "0",
        role: "group",
        "aria-label": `${title} in the last hour. The arrow keys select a moment.`,
        "data-curves": JSON.stringify(curves),
      }),
      element("figcaption", {}, ...curves.map((curve) => legend(curve, series[curve.value]))),
    )
  );
  return element("section", { id: "graphs", "aria-label": "The last hour" }, ...figures);
}

function legend({ label, unit }: Curve, values: readonly (number | null)[]): Element {
  const format = FORMATS[unit];
  const current = values.at(-1) ?? null;
  const peak = Math.max(0, ...values.map((value) => value ?? 0));
  return element(
    "p",
    {},
    `${label} `,
    element("b", {}, current === null ? "–" : format(current)),
    peak > 0 && element("span", { class: "quiet" }, ` peak ${format(peak)}`),
  );
}
