/** The entry point of the program in a Worker. The Worker's name selects its function. */
import { JOURNAL_PAGES, serveJournalPages } from "../status/journal_pages.ts";
import { TLS_RELAY } from "./tls/tls_relay_messages.ts";

/**
 * Runs the function that this Worker's name selects. Modules are imported only by the Workers that
 * need them.
 */
export async function serveAsWorker(): Promise<void> {
  if (globalThis.name === TLS_RELAY) {
    const { serveTlsRelay } = await import("./tls/tls_relay_worker.ts");
    serveTlsRelay();
  } else if (globalThis.name === JOURNAL_PAGES) {
    serveJournalPages();
  } else {
    const { serveDataPlane } = await import("../dataplane/worker.ts");
    serveDataPlane();
  }
}
