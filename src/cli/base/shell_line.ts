/** Commands as text, to be pasted or to go over ssh. */

/** The line of which a POSIX shell makes exactly these words. */
export function shellLine(...words: readonly string[]): string {
  return words.map((word) =>
    /^[\w@%+:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
  )
    .join(" ");
}
