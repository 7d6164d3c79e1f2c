// Draws the graphs with uPlot. The horizontal axis is the time before now, in seconds.

/** @typedef {import("uplot")} Plot */
/** @typedef {{ value: string, label: string, unit: "rate" | "bytes" | "milliseconds" }} Curve */
/** @typedef {Record<string, (number | null)[]> & { age: number[] }} Series */

const Plot = /** @type {typeof import("uplot")} */ (Reflect.get(globalThis, "uPlot"));
const INTERVAL = 5000;
/** The graphs begin with this many seconds, and widen until they show an hour. */
const SHORTEST = 120;
const BYTE_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power);

/** @type {Map<HTMLElement, { plot: Plot, curves: Curve[] }>} */
const graphs = new Map();

/**
 * @param {number} value
 * @param {Curve["unit"]} unit
 */
function format(value, unit) {
  if (unit === "milliseconds") return `${Number(value.toPrecision(3))} ms`;
  const power = value < 1 ? 0 : Math.min(5, Math.floor(Math.log2(value) / 10));
  const number = Number((value / 1024 ** power).toFixed(1));
  const prefix = ["", "Ki", "Mi", "Gi", "Ti", "Pi"][power];
  return `${number} ${prefix}B${unit === "rate" ? "/s" : ""}`;
}

/** @param {number} seconds */
function formatAge(seconds) {
  const whole = Math.round(-seconds);
  return whole < 60 ? `${whole} s ago` : `${Math.floor(whole / 60)} min ${whole % 60} s ago`;
}

/**
 * A colour of the style sheet. uPlot calls the function for each drawing, so it follows the theme.
 *
 * @param {string} name
 */
function colour(name, opacity = "") {
  return () => getComputedStyle(document.body).getPropertyValue(`--${name}`) + opacity;
}

/**
 * @param {Curve["unit"]} unit
 * @returns {import("uplot").Axis[]}
 */
function axes(unit) {
  // The style sheet enlarges the page on a large screen, but it does not reach into a canvas.
  const zoom = parseFloat(getComputedStyle(document.documentElement).fontSize) / 16;
  const font = `${Math.round(11 * zoom)}px system-ui`;
  const common = { stroke: colour("quiet"), font, ticks: { show: false } };
  return [{
    ...common,
    size: 22 * zoom,
    space: 56 * zoom,
    grid: { show: false },
    incrs: [60, 120, 300, 600, 900, 1200, 1800, 3600],
    values: (_, ticks) => ticks.map((tick) => tick === 0 ? "now" : `−${-tick / 60} min`),
  }, {
    ...common,
    size: 68 * zoom,
    space: 22 * zoom,
    scale: unit,
    grid: { stroke: colour("line"), width: 1 },
    ...(unit !== "milliseconds" && { incrs: BYTE_STEPS }),
    values: (_, ticks) => ticks.map((tick) => tick === 0 ? "0" : format(tick, unit)),
  }];
}

/** @param {HTMLElement} frame */
function createGraph(frame) {
  /** @type {Curve[]} */
  const curves = JSON.parse(frame.dataset.curves ?? "[]");
  const readout = document.createElement("output");
  /** @type {(least: number) => import("uplot").Scale} */
  const fromZero = (least) => ({ range: (_, _min, max) => [0, Math.max(least, max * 1.1)] });
  const plot = new Plot(
    {
      width: frame.clientWidth,
      height: frame.clientHeight,
      padding: [8, 14, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false } },
      scales: {
        x: { time: false, range: (_, min) => [Math.min(min ?? 0, -SHORTEST), 0] },
        rate: fromZero(1024),
        bytes: fromZero(1024),
        milliseconds: fromZero(0.1),
      },
      axes: axes(curves[0].unit),
      series: [
        {},
        ...curves.map(({ unit }, index) => ({
          scale: unit,
          stroke: colour(`curve-${index}`),
          ...(index === 0 && { fill: colour("curve-0", "26") }),
          width: 1.5,
          // A curve in another unit does not follow the axis. The legend gives its peak.
          ...(unit !== curves[0].unit && { dash: [4, 4] }),
          // A sample between two gaps has no line, so it is drawn as a point.
          points: {
            show: false,
            size: 3,
            width: 0,
            fill: colour(`curve-${index}`),
            filter: isolated,
          },
        })),
      ],
      hooks: { setCursor: [(plot) => readout.textContent = describe(plot, curves)] },
    },
    [[], ...curves.map(() => [])],
    frame,
  );
  frame.append(readout);
  frame.addEventListener("keydown", (event) => moveCursor(plot, event));
  frame.addEventListener("blur", () => plot.setCursor({ left: -10, top: -10 }));
  new ResizeObserver(() => plot.setSize({ width: frame.clientWidth, height: frame.clientHeight }))
    .observe(frame);
  return { plot, curves };
}

/**
 * @param {Plot} plot
 * @param {number} series
 */
function isolated(plot, series) {
  const values = [...plot.data[series]];
  return [...values.keys()].filter((at) =>
    values[at] != null && values[at - 1] == null && values[at + 1] == null
  );
}

/**
 * @param {Plot} plot
 * @param {Curve[]} curves
 */
function describe({ cursor: { idx }, data }, curves) {
  if (idx == null || idx >= data[0].length) return "";
  const values = curves.map(({ label, unit }, index) => {
    const value = data[index + 1][idx];
    return `${label} ${value == null ? "–" : format(value, unit)}`;
  });
  return `${formatAge(data[0][idx])}: ${values.join(", ")}`;
}

/**
 * @param {Plot} plot
 * @param {KeyboardEvent} event
 */
function moveCursor(plot, event) {
  const times = plot.data[0];
  const step = { ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity }[event.key];
  if (step === undefined || times.length === 0) return;
  event.preventDefault();
  // With an hour of samples, several of them share one pixel.
  const stride = Math.ceil(times.length / 100);
  const index = (plot.cursor.idx ?? times.length) + step * stride;
  const time = times[Math.max(0, Math.min(times.length - 1, index))];
  plot.setCursor({ left: Math.max(0, plot.valToPos(time, "x")), top: 1 });
}

async function draw() {
  if (document.hidden) return;
  /** @type {Series} */
  let series;
  try {
    series = await (await fetch("history.json", { signal: AbortSignal.timeout(INTERVAL) })).json();
  } catch {
    // The banner of the page reports the lost contact.
    return;
  }
  for (const frame of document.querySelectorAll("div")) {
    if (frame.dataset.curves === undefined) continue;
    const graph = graphs.get(frame) ?? createGraph(frame);
    graphs.set(frame, graph);
    const times = series.age.map((age) => -age);
    graph.plot.setData([times, ...graph.curves.map(({ value }) => series[value])]);
  }
}

void draw();
setInterval(draw, INTERVAL);
document.addEventListener("visibilitychange", draw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", draw);
