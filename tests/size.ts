/**
 * The size of long enumerations and of series of random rounds. By default a test runs a fixed subset,
 * so that a commit always has the same result. `deno task test:full` sets `BASCULE_FULL=1`, which
 * selects the full form. These values must not decide whether a test is registered: use `long.ts`.
 *
 * @module
 */

/** Whether tests run in their full form. */
export const FULL: boolean = Deno.env.get("BASCULE_FULL") === "1";

/** A number of rounds or seeds: `usual` by default, and `full` in the full form. */
export function sized(usual: number, full: number): number {
  return FULL ? full : usual;
}

/** Whether the case with this index is run: every `stride`th by default, and all in the full form. */
export function isSampled(index: number, stride: number): boolean {
  return FULL || index % stride === 0;
}

/**
 * Combines each row, such as a step of an operation, with each column, such as a fault. By default only
 * half of the pairs are returned, like the black squares of a chessboard, so every row and every column
 * still occurs.
 */
export function sampledPairs<Row, Column>(
  rows: readonly Row[],
  columns: readonly Column[],
): [Row, Column][] {
  const stride = Math.min(2, rows.length, columns.length);
  return rows.flatMap((row, y) =>
    columns.filter((_, x) => isSampled(x + y, stride)).map((column): [Row, Column] => [row, column])
  );
}
