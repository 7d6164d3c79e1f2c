/** Converts the parsed `backup` table back to the notation of the file. */

type Table = Readonly<Record<string, unknown>>;

/** Two derived fields stand for the words "never" and "none". */
export function writtenBackup({ neverVerify, declinesKey, ...rest }: Table): Table {
  return {
    ...rest,
    ...(declinesKey === true && { keyFile: "none" }),
    ...(rest.verify === null && !neverVerify && { verify: "monthly (default)" }),
  };
}
