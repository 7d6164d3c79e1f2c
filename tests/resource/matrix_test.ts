/**
 * Tests each service fault with each kind of resource. docs/internals/resources.md explains the
 * outcomes.
 */
import assert from "node:assert/strict";
import { textOf } from "../../tools/source_tree.ts";
import { longIf } from "../long.ts";
import { systemdTest } from "./with_systemd.ts";

const MATRIX = `
| Fault                | process  | command  | systemd  | lsb      | heartbeat | ocf      | container |
| -------------------- | -------- | -------- | -------- | -------- | --------- | -------- | --------- |
| already running      | normal   | normal   | replaced | replaced | replaced  | replaced | replaced  |
| program missing      | no start | no start | no start | no start | no start  | no start | no start  |
| start fails          | no start | no start | no start | no start | no start  | no start | no start  |
| start hangs          | no start | no start | no start | no start | no start  | no start | no start  |
| start does nothing   | no start | failover | no start | no start | no start  | failover | no start  |
| stop fails           | –        | SIGKILL  | normal   | SIGKILL  | SIGKILL   | SIGKILL  | SIGKILL   |
| stop hangs           | –        | SIGKILL  | SIGKILL  | SIGKILL  | SIGKILL   | SIGKILL  | SIGKILL   |
| monitor fails once   | restart  | restart  | –        | restart  | restart   | restart  | restart   |
| monitor always fails | failover | failover | –        | failover | failover  | failover | failover  |
| monitor hangs        | failover | failover | –        | failover | failover  | failover | failover  |
| killed               | restart  | restart  | restart  | restart  | restart   | restart  | restart   |
| double fork          | normal   | normal   | normal   | normal   | normal    | normal   | normal    |
| ignores SIGTERM      | SIGKILL  | SIGKILL  | SIGKILL  | SIGKILL  | SIGKILL   | SIGKILL  | normal    |
| endless output       | normal   | normal   | normal   | normal   | normal    | normal   | normal    |
`;
/** The other rows are a long test, because they wait for timeouts or load the whole machine. */
const QUICK = /already|missing|start fails|once|killed|fork/;

const [[, ...KINDS] = [], , ...ROWS] = MATRIX.trim().split("\n")
  .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));

for (const isLong of [false, true]) {
  const rows = ROWS.filter(([fault]) => QUICK.test(fault!) !== isLong);
  const asked = rows.map((
    [fault, ...cells],
  ) => [fault, KINDS.filter((_, at) => cells[at] !== "–")]);
  longIf(isLong, systemdTest)(
    `${rows.length} of ${ROWS.length} service faults have the documented outcome for each resource kind`,
    ["matrix_cells.ts", JSON.stringify(asked)],
    600,
    {
      judge: (said) =>
        assert.deepEqual(
          said.trim().split("\n"),
          rows.map(([fault, ...cells]) =>
            `${fault}: ${cells.filter((it) => it !== "–").join(", ")}`
          ),
        ),
    },
  );
}

Deno.test("the manual contains the table of fault outcomes", () => {
  assert.ok(textOf("docs/internals/resources.md").includes(MATRIX));
});
