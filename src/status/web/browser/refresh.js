// Keeps the page current, and shows when the agent has stopped answering.

/** @typedef {[tag: string, attributes: Record<string, string>, children: Tree[]]} Branch */
/** @typedef {string | Branch} Tree */

/** The time between requests, and the silence after which the page is out of date. */
const INTERVAL = 2000;
const TIMEOUT_MS = 5000;
const SVG = "http://www.w3.org/2000/svg";

const main = /** @type {HTMLElement} */ (document.querySelector("main"));
const stale = /** @type {HTMLElement} */ (document.getElementById("stale"));
const icon = /** @type {HTMLLinkElement} */ (document.querySelector("link[rel=icon]"));
let answeredAt = performance.now();
let refusal = "";
let isAsking = false;

/**
 * Makes an element match a tree. Nodes that stay are changed in place, which preserves the keyboard
 * focus, a selection, and the incidents that the reader has expanded.
 *
 * @param {Element} element
 * @param {Branch} tree
 */
function update(element, [, attributes, children]) {
  for (const name of element.getAttributeNames()) {
    if (!(name in attributes) && name !== "open") element.removeAttribute(name);
  }
  for (const [name, value] of Object.entries(attributes)) {
    if (element.getAttribute(name) !== value) element.setAttribute(name, value);
  }
  // The content of a graph belongs to the charting library.
  if ("data-curves" in attributes) return;
  const unused = Map.groupBy(element.childNodes, keyOfNode);
  const nodes = children.map((child) =>
    unused.get(keyOf(child))?.shift() ?? create(element, child)
  );
  for (const node of [...unused.values()].flat()) node.remove();
  nodes.forEach((node, index) => {
    const [present, child] = [element.childNodes[index] ?? null, children[index]];
    if (present !== node) element.insertBefore(node, present);
    if (typeof child !== "string") update(/** @type {Element} */ (node), child);
    else if (node.nodeValue !== child) node.nodeValue = child;
  });
}

/** @param {Tree} tree */
function keyOf(tree) {
  return typeof tree === "string" ? "" : `${tree[0]} ${tree[1].id ?? tree[1]["data-key"]}`;
}

/** @param {ChildNode} node */
function keyOfNode(node) {
  if (!(node instanceof Element)) return "";
  return `${node.localName} ${node.id || (node.getAttribute("data-key") ?? undefined)}`;
}

/**
 * @param {Element} parent
 * @param {Tree} tree
 */
function create(parent, tree) {
  if (typeof tree === "string") return document.createTextNode(tree);
  const isDrawing = tree[0] === "svg" || parent.namespaceURI === SVG;
  return isDrawing ? document.createElementNS(SVG, tree[0]) : document.createElement(tree[0]);
}

async function refresh() {
  if (isAsking) return;
  isAsking = true;
  try {
    // The path is relative because a reverse proxy may serve the page below a path of its own.
    const response = await fetch("page.json", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    refusal = response.ok ? "" : `HTTP status ${response.status}, ${response.statusText}`;
    if (!response.ok) return;
    const { title, view, build } = await response.json();
    // After an upgrade of the agent, this script and its style may not fit the new content.
    if (build !== document.documentElement.dataset.build) return location.reload();
    update(main, view);
    document.title = title;
    answeredAt = performance.now();
  } catch {
    refusal = "";
  } finally {
    isAsking = false;
    showContact();
  }
}

/** An old status must never be mistaken for the current one. */
function showContact() {
  // The page was loaded while the agent was silent, and its banner already says so.
  if (!main.hasChildNodes()) return;
  const silence = performance.now() - answeredAt;
  // A hidden tab asks rarely, so it waits for the result of the request.
  const isOld = silence > TIMEOUT_MS && !(document.hidden && isAsking && stale.hidden);
  if (isOld && stale.hidden) {
    const others = [...main.querySelectorAll("#groups a")].map((link) => link.cloneNode(true));
    stale.lastElementChild?.replaceChildren(
      ...others.flatMap((link, index) => [index === 0 ? "Try " : " or ", link]),
    );
  }
  document.body.classList.toggle("old", isOld);
  stale.hidden = !isOld;
  if (isOld) {
    document.title = "NO RESPONSE";
    const seconds = Math.round(silence / 1000);
    const lasted = seconds < 120 ? `${seconds} s` : `${Math.floor(seconds / 60)} min`;
    stale.children[1].textContent = `The agent has not answered for ${lasted}` +
      `${refusal && ` (${refusal})`}. The status below is out of date.`;
  }
  showIcon(isOld ? stale : main.firstElementChild ?? main);
}

/**
 * Gives the tab an icon in the colour of an element.
 *
 * @param {Element} element
 */
function showIcon(element) {
  const colour = getComputedStyle(element).backgroundColor;
  const image =
    `<svg xmlns="${SVG}" viewBox="0 0 2 2"><circle cx="1" cy="1" r="1" fill="${colour}"/></svg>`;
  const address = `data:image/svg+xml,${encodeURIComponent(image)}`;
  if (icon.href !== address) icon.href = address;
}

setInterval(() => {
  void refresh();
  showContact();
}, INTERVAL);
document.addEventListener("visibilitychange", () => {
  // Browsers slow the timers of a hidden tab, so its silence does not show that the agent is down.
  if (stale.hidden) answeredAt = Math.max(answeredAt, performance.now() - TIMEOUT_MS + INTERVAL);
  void refresh();
});
