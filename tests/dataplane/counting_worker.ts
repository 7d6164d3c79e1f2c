/** A real data plane that counts its calls of the C library, and writes them to `DISK.calls`. */
import type { WorkerInit, WorkerMessage } from "../../src/dataplane/control/messages.ts";
import { serveDataPlane } from "../../src/dataplane/worker.ts";
import { libc } from "../../src/os/libc.ts";

const counts: Record<string, number> = {};
const functions = libc as unknown as Record<string, (...args: unknown[]) => unknown>;
for (const [name, call] of Object.entries(functions)) {
  functions[name] = (...args) => {
    counts[name] = (counts[name] ?? 0) + 1;
    return call(...args);
  };
}

let disk = "";
addEventListener("message", (event) => disk = (event as MessageEvent<WorkerInit>).data.disk);
const scope = globalThis as unknown as { postMessage(message: WorkerMessage): void };
const post = scope.postMessage.bind(scope);
scope.postMessage = (message) => {
  if (message.type === "ended") Deno.writeTextFileSync(`${disk}.calls`, JSON.stringify(counts));
  post(message);
};
serveDataPlane();
