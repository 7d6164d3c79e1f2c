/** Only the time for which a resource has run counts towards its `restart_window`. */
import assert from "node:assert/strict";
import { resource, Script } from "./script.ts";

const WINDOW = 60_000;

function runningService(): Script {
  const times = { restartWindow: WINDOW, startTimeout: 2 * WINDOW, stopTimeout: 2 * WINDOW };
  return new Script(resource("process", "web", { ...times, restarts: 1, monitorInterval: 0 })).up();
}

/** The service fails and is restarted. Returns what follows the end of the new start. */
function restart(script: Script, stopTakes: number, startTakes: number, failure?: string): string {
  assert.equal(script.died("web"), "web:stop");
  script.pass(stopTakes);
  script.ends("web:stop");
  script.pass(startTakes);
  return script.ends("web:start", failure);
}

Deno.test("a start that fails slowly reaches the restart limit", () => {
  assert.equal(restart(runningService(), 0, 1.5 * WINDOW, "it hung"), "failed");
});

Deno.test("a service that stops slowly and fails again at once reaches the restart limit", () => {
  const script = runningService();
  restart(script, 1.5 * WINDOW, 5000);
  assert.equal(script.died("web"), "failed");
});

Deno.test("a restart is forgotten when the service has run for the whole window", () => {
  const script = runningService();
  restart(script, 0, 5000);
  script.pass(WINDOW);
  assert.equal(script.died("web"), "web:stop");
});
