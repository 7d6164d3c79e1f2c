/** Shows URLs to people who must not learn their tokens. */

/** Replaces the query of each HTTP URL in a text, because a query often holds a token. */
export function withoutQueries(text: string): string {
  return text.replace(/(https?:\/\/[^\s?"]*\?)[^\s"]*[^\s".,:;)]/g, "$1…");
}
