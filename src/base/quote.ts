/** Quotes text for messages, POSIX shells and TOML. */

/** Puts text in double quotes for a message, and escapes its control characters. */
export function quote(text: string): string {
  return JSON.stringify(text);
}

/** Puts a word in single quotes, so that a shell takes it literally. */
export function shellQuote(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}

/** Returns a command line that a shell splits into exactly these words. */
export function shellLine(...words: readonly string[]): string {
  return words.map((word) => /^[\w@%+:,./-]+$/.test(word) ? word : shellQuote(word)).join(" ");
}

/** Formats a TOML basic string. Unlike JSON, TOML requires the DEL character to be escaped. */
export function tomlString(text: string): string {
  return JSON.stringify(text).replaceAll("\x7f", "\\u007f");
}

/** Formats a TOML key, with quotes only if it needs them. */
export function tomlKey(key: string): string {
  return /^[\w-]+$/.test(key) ? key : tomlString(key);
}

/** Formats a TOML array of strings on one line. */
export function tomlArray(texts: readonly string[]): string {
  return `[${texts.map(tomlString).join(", ")}]`;
}
