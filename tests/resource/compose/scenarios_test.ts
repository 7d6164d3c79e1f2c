/** Runs scenarios.ts. Its first scenarios are an ordinary test, and the others are a long one. */
import { long } from "../../long.ts";
import { testUnless } from "../../needs.ts";
import { systemdTest } from "../with_systemd.ts";
import { ENGINES, whyNoEngine } from "./engines.ts";

const FIRST = { docker: "the stack (ends|starts after)", podman: "the stack ends" } as const;

function composeTest(name: string, engine: string, pattern: string): void {
  const reason = whyNoEngine(engine);
  if (reason !== undefined) testUnless(reason, name, () => {});
  else systemdTest(name, ["compose/scenarios.ts", engine, pattern], 1800);
}

for (const engine of ENGINES) {
  composeTest(
    `a Compose project obeys its lease under a real ${engine}`,
    engine,
    `^${FIRST[engine]}`,
  );
  const name = `a Compose project is started, adopted, monitored and stopped under ${engine}`;
  long(composeTest)(name, engine, `^(?!${FIRST[engine]})`);
}
