import assert from "node:assert/strict";
import { readSelection } from "../../tools/mutate/selection.ts";
import { MUTATIONS } from "../../tools/mutate/mutations.ts";

function numbers(...args: string[]): number[] {
  return readSelection(args, MUTATIONS).mutations.map(({ number }) => number);
}

Deno.test("mutations are selected by number, range or name, in order and without duplicates", () => {
  assert.deepEqual(numbers("3", "1-4", "quorum-too-small"), [1, 2, 3, 4, 42]);
  assert.deepEqual(numbers(), MUTATIONS.map(({ number }) => number));
  assert.equal(readSelection(["2", "--jobs", "3"], MUTATIONS).jobs, 3);
});

Deno.test("invalid arguments of the mutate task are rejected with the reason", () => {
  for (
    const [args, why] of [
      [["4-2"], /no mutation has the number 4-2/],
      [["999"], /no mutation has the number 999/],
      [["quorum"], /no mutation is called quorum; --list/],
      [["--job", "2"], /there is no option --job; usage/],
      [["--jobs"], /--jobs needs a number from 1 on, not nothing/],
      [["--jobs", "0"], /--jobs needs a number from 1 on, not 0/],
    ] as const
  ) assert.throws(() => readSelection(args, MUTATIONS), why);
});
