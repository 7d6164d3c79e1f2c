/** Reads the Grafana dashboard in `config/`. */
import { textOf } from "../../tools/source_tree.ts";

/** The parts of a panel that the tests examine. */
export interface Panel {
  readonly id: number;
  readonly title: string;
  readonly gridPos: Readonly<Record<"x" | "y" | "w" | "h", number>>;
  readonly targets?: readonly { readonly expr: string; readonly legendFormat?: string }[];
}

/** One query of a panel, and the labels that its legend shows. */
export interface PanelQuery {
  readonly title: string;
  readonly query: string;
  readonly legend: readonly string[];
}

/** The panels and the rows of the dashboard. */
export const PANELS: readonly Panel[] = JSON.parse(textOf("config/grafana-dashboard.json")).panels;

/** Every query, with values in place of Grafana's variables. */
export const QUERIES: readonly PanelQuery[] = PANELS.flatMap(({ title, targets = [] }) =>
  targets.map(({ expr, legendFormat = "" }) => ({
    title,
    query: expr.replaceAll("$job", "bascule").replace(/\$__(rate_interval|range)\b/g, "1m"),
    legend: [...legendFormat.matchAll(/\{\{(\w+)\}\}/g)].map(([, label]) => label!),
  }))
);
