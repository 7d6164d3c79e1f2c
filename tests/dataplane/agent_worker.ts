/**
 * The entry point for all kinds of Workers, like `main.ts` but without loading the command line.
 */
import { serveAsWorker } from "../../src/agent/worker.ts";

await serveAsWorker();
