/** Named checks with real commands and interfaces. */
import assert from "node:assert/strict";
import { Checker, type CheckerEvents } from "../../src/agent/network/checker.ts";
import type { CheckConfig } from "../../src/config/check_types.ts";
import { resultKey, splitResults } from "../../src/config/constraints/check_results.ts";
import { pause } from "../../src/os/process/timers.ts";
import { until } from "../wait.ts";

const BASE = { name: "c", interval: 10, rise: 1, fall: 1, invert: false };
/** A killed command is reaped after its checker has been closed. */
const UNSANITIZED = { sanitizeOps: false, sanitizeResources: false };

/** Runs a check until its result has changed `count` times, and returns these changes. */
async function changesOf(
  check: CheckConfig,
  count = 1,
  events: Partial<CheckerEvents> = {},
): Promise<string> {
  const changes: string[] = [];
  const enough = new AbortController();
  const checker = new Checker("a", {
    runs: () => false,
    expects: () => false,
    isReliedOn: () => false,
    results: () => {},
    changed: (_, passes, detail) => changes.push(`${passes} ${detail}`) === count && enough.abort(),
    ...events,
  });
  checker.follow([check]);
  await pause(30_000, enough.signal);
  checker.close();
  return changes.join("\n");
}

Deno.test("only consecutive results count towards fall and rise", UNSANITIZED, async () => {
  const file = Deno.makeTempFileSync();
  const script =
    'echo >>$0; n=$(wc -l <$0); echo "$BASCULE_CHECK $n"; exit $(echo 01101110100 | cut -c$n)';
  const command = ["/bin/sh", "-c", script, file];
  const changes = await changesOf({ ...BASE, command, timeout: 20_000, fall: 3, rise: 2 }, 2);
  Deno.removeSync(file);
  assert.match(changes, /^false .*code 1: c 7\ntrue .*code 0: c 11$/);
});

Deno.test("a command that hangs or is missing fails its check", UNSANITIZED, async () => {
  const hangs = { ...BASE, interval: 60_000, fall: 5, command: ["/bin/sleep", "20"], timeout: 100 };
  assert.match(await changesOf(hangs), /^false .*did not finish within 100ms/);
  assert.match(
    await changesOf({ ...hangs, command: ["/nowhere"], timeout: 20_000 }),
    /^false .*nowhere/,
  );
});

Deno.test("an interface check uses the name for its own node, and can be inverted", async () => {
  const missing = { ...BASE, interface: { a: "missing0", b: "lo" } };
  assert.equal(await changesOf(missing), "false interface missing0 does not exist");
  assert.equal(
    await changesOf({ ...BASE, interface: "lo", invert: true }),
    "false interface lo has a carrier",
  );
});

Deno.test(
  "the first failure waits for fall if a running group depends on the check",
  UNSANITIZED,
  async () => {
    const file = Deno.makeTempFileSync();
    const command = ["/bin/sh", "-c", "echo >>$0; wc -l <$0; exit 1", file];
    const check = { ...BASE, command, timeout: 20_000, fall: 3 };
    const changes = await changesOf(check, 1, { isReliedOn: () => true });
    Deno.removeSync(file);
    assert.match(changes, /^false .*code 1: 3$/);
  },
);

Deno.test("a check keeps its result while its running instance enters a new epoch", async () => {
  const answers = [true, true, null, null, true, true];
  const runs = () => answers.length > 0 && answers.shift()!;
  assert.equal(
    await changesOf({ ...BASE, instance: "p" }, 1, { runs }),
    "false p@a is not running",
  );
  assert.deepEqual(answers, []);
});

Deno.test("a check that a push removes loses its result, and the others keep theirs", async () => {
  let results = {};
  const checker = new Checker("a", {
    runs: () => false,
    expects: () => false,
    isReliedOn: () => false,
    results: (all) => results = all,
    changed: () => {},
  });
  const kept = { ...BASE, interface: "lo" };
  try {
    checker.follow([kept, { ...BASE, name: "removed", interface: "missing0" }]);
    await until("both checks have a result", () => Object.keys(results).length === 2);
    checker.follow([kept]);
    await pause(5 * BASE.interval);
    assert.deepEqual(results, { [resultKey(kept.name)]: true });
  } finally {
    checker.close();
  }
});

Deno.test("a URL check needs a successful status or an open port", UNSANITIZED, async () => {
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async ({ url }) => {
    if (url.endsWith("slow/200")) await pause(1000, new AbortController().signal);
    return new Response(null, { status: Number(url.slice(-3)) });
  });
  const resultOf = async (url: string, more = {}) => {
    let last = {};
    const checker = new Checker("a", {
      runs: () => false,
      expects: () => false,
      isReliedOn: () => false,
      changed: () => {},
      results: (results) => last = results,
    });
    const target = { url, address: "127.0.0.1", port: server.addr.port };
    checker.follow([{ ...BASE, url: target, timeout: 20_000, expect: "one", ...more }]);
    await until("there is a result", () => resultKey("c") in last);
    checker.close();
    const { checks, unanswered } = splitResults(last);
    return `${checks!.c}${unanswered ? " unanswered" : ""}`;
  };
  for (const url of ["http://x/200", "http://x/204", "tcp://x"]) {
    assert.equal(await resultOf(url), "true");
  }
  for (const status of [302, 404, 503]) assert.equal(await resultOf(`http://x/${status}`), "false");
  assert.equal(await resultOf("http://x/slow/200", { timeout: 10 }), "false unanswered");
  await server.shutdown();
  assert.equal(await resultOf("tcp://x"), "false");
  assert.equal(await resultOf("http://x/200", { invert: true }), "false unanswered");
  assert.equal(await resultOf("http://x/200", { invert: true, expect: undefined }), "true");
});
