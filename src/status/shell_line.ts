/** Quotes a command for a shell, so that it can be pasted or run through ssh. */

/** The line of which a POSIX shell makes exactly these words. */
export function shellLine(...words: readonly string[]): string {
  return words.map((word) =>
    /^[\w@%+:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
  )
    .join(" ");
}
