/** Each fault of a service under each kind. docs/services.md says what the words mean. */
import assert from "node:assert/strict";
import { textOf } from "../../tools/source_tree.ts";
import { systemdTest } from "./with_systemd.ts";

const MATRIX = `
| fault                | process   | command   | systemd   | lsb       | heartbeat | ocf       | container |
| -------------------- | --------- | --------- | --------- | --------- | --------- | --------- | --------- |
| runs already         | well      | well      | well      | well      | well      | well      | well      |
| program missing      | failed    | failed    | failed    | failed    | failed    | failed    | failed    |
| start fails          | failed    | failed    | failed    | failed    | failed    | failed    | failed    |
| start hangs          | failed    | failed    | failed    | failed    | failed    | failed    | failed    |
| start lies           | failed    | given up  | failed    | failed    | failed    | given up  | failed    |
| stop fails           | –         | forced    | well      | forced    | forced    | forced    | forced    |
| stop hangs           | –         | forced    | forced    | forced    | forced    | forced    | forced    |
| monitor fails once   | restarted | restarted | –         | restarted | restarted | restarted | restarted |
| monitor fails always | given up  | given up  | –         | given up  | given up  | given up  | given up  |
| monitor hangs        | given up  | given up  | –         | given up  | given up  | given up  | given up  |
| killed               | restarted | restarted | restarted | restarted | restarted | restarted | restarted |
| double fork          | well      | left      | well      | left      | left      | left      | well      |
| ignores TERM         | forced    | forced    | forced    | forced    | forced    | forced    | well      |
| prints without end   | well      | well      | well      | well      | well      | well      | well      |
`;
/** The other rows wait for timeouts, or take all of a machine: `deno task matrix`. */
const QUICK = /already|missing|start fails|once|killed|fork/;

const [[, ...KINDS] = [], , ...ROWS] = MATRIX.trim().split("\n")
  .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
const rows = ROWS.filter(([fault]) => Deno.env.has("BASCULE_MATRIX") || QUICK.test(fault!));
const asked = rows.map(([fault, ...cells]) => [fault, KINDS.filter((_, at) => cells[at] !== "–")]);

systemdTest(
  `${rows.length} of ${ROWS.length} faults of a service end under each kind as the table says`,
  ["matrix_cells.ts", JSON.stringify(asked)],
  600,
  (said) =>
    assert.deepEqual(
      said.trim().split("\n"),
      rows.map(([fault, ...cells]) => `${fault}: ${cells.filter((it) => it !== "–").join(", ")}`),
    ),
);

Deno.test("the manual has that table", () => {
  assert.ok(textOf("docs/services.md").includes(MATRIX));
});
