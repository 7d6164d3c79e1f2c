/** The script that the status page runs in the browser. */
export const SCRIPT = `
"use strict";
const INTERVAL = 2000, PATIENCE = 5000;
const stale = document.getElementById("stale");
let answered = Date.now(), why = "", asking = false;

function build(tree) {
  if (typeof tree === "string") return document.createTextNode(tree);
  const [tag, attributes, children] = tree;
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.map(build));
  return element;
}

async function refresh() {
  if (asking || document.hidden) return;
  asking = true;
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), PATIENCE);
  try {
    const response = await fetch("page.json", { signal: limit.signal });
    if (!response.ok) throw new Error((await response.text()).trim());
    const { title, view } = await response.json();
    document.title = title;
    document.querySelector("main").replaceWith(build(view));
    answered = Date.now();
  } catch (error) {
    why = error.name === "Error" ? error.message : "";
  } finally {
    clearTimeout(timer);
    asking = false;
    judge();
  }
}

/** What is old must not be taken for what is. */
function judge() {
  if (document.hidden) return;
  const silent = Date.now() - answered;
  const old = silent > PATIENCE;
  document.body.classList.toggle("old", old);
  stale.hidden = !old;
  if (!old) return;
  const others = [...document.querySelectorAll("main a")].map((link) => link.cloneNode(true));
  stale.replaceChildren(
    "NO RESPONSE for " + Math.round(silent / 1000) + " s: " +
      (why || "the agent is down or unreachable") + ". The status below is out of date. ",
    ...(others.length > 0 ? ["Try "] : []),
    ...others.flatMap((link, index) => index === 0 ? [link] : [" or ", link]),
  );
  document.title = "NO RESPONSE";
}

setInterval(refresh, INTERVAL);
setInterval(judge, 1000);
document.addEventListener("visibilitychange", () => {
  if (document.hidden) return;
  answered = Math.max(answered, Date.now() - PATIENCE);
  refresh();
});
`;
