/** Finds the status of an HTTP response. A strict parser would reject servers that clients accept. */

/** A complete interim response, such as 103 Early Hints. No other response follows the status 101. */
const INTERIM = /^HTTP\/[\d.]+[ \t]+(?!101)1\d\d[^]*?\n\r?\n\s*/i;

/** Reads one response. The caller limits its size. */
export class StatusReader {
  /** The final status, once it has arrived. */
  status: number | undefined;
  /** Whether the response has a status that is a failure. */
  hasBadStatus = false;
  /** Whether that status is one for an overload, maintenance, or the failure of another server. */
  isBusy = false;
  readonly #failsFrom: number;
  #text = "";

  /** @param failsFrom the lowest status that is a failure */
  constructor(failsFrom = 500) {
    this.#failsFrom = failsFrom;
  }

  /** Returns null for a success, the reason for a failure, or undefined if more text is needed. */
  take(more: string): string | null | undefined {
    let text = (this.#text + more).trimStart();
    while (INTERIM.test(text)) text = text.replace(INTERIM, "");
    this.#text = text;
    const status = Number(/^HTTP\/[\d.]+[ \t]+([1-9]\d\d)\s/i.exec(text)?.[1]);
    if (status >= 200 || status === 101) this.status = status;
    this.hasBadStatus = status >= this.#failsFrom;
    this.isBusy = status >= 502 && status <= 504;
    if (this.hasBadStatus) return `the response has HTTP status ${status}`;
    if (status >= 200 || status === 101) return null;
    const mayFollow = "HTTP/".startsWith(text.slice(0, 5).toUpperCase()) && !text.includes("\n");
    return status >= 100 || mayFollow ? undefined : "the response is not HTTP";
  }
}
