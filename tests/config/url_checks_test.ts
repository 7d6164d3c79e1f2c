/** Checks of a URL, and checks with `expect`. */
import assert from "node:assert/strict";
import { checksOn } from "../../src/config/constraints/check_results.ts";
import { configOf, problemsOf, SAMPLE } from "./sample.ts";

const file = (check: string, group = "") =>
  `${SAMPLE}\n[checks.c]\n${check}\n[groups.db]\n${group}\nchecks = ["c"]\nresources = ["ip:192.0.2.30/24"]\n`;

Deno.test("each node checks its own URL", () => {
  const config = configOf(file('url = { a = "https://localhost/up", b = "[::1]:5432" }'));
  const urls = ["a", "b"].flatMap((node) => checksOn(config, node)).map((it) =>
    "url" in it && it.url
  );
  assert.deepEqual(urls, [
    { url: "https://localhost/up", address: "127.0.0.1", port: 443 },
    { url: "tcp://[::1]:5432", address: "::1", port: 5432 },
  ]);
});

Deno.test("a check that would mislead its group is refused", () => {
  const cases = [
    ['url = "http://db/"', /db is not resolved/],
    ['url = "gopher://127.0.0.1/"', /expected a TCP address/],
    ['url = "http://me:secret@127.0.0.1/"', /cannot log in/],
    ['url = { a = "127.0.0.1:1" }', /has no url on b/],
    ['url = "127.0.0.1:1"\ncommand = ["/bin/true"]', /does not apply to a check of a URL/],
    ['url = "http://192.0.2.30/"', /virtual IP address of db/],
  ] as const;
  for (const [check, expected] of cases) assert.match(problemsOf(file(check)).join(), expected);
  const failback = file('url = "127.0.0.1:1"\nexpect = "one"', 'prefer = ["a"]\nfailback = "now"');
  assert.match(problemsOf(failback).join(), /fail back to an outdated primary/);
});

Deno.test("a check of the primary that would miss the loss of the replica causes a warning", () => {
  const found = (test: string) => problemsOf(file(`${test}\nexpect = "one"`)).join();
  assert.match(found('command = ["/bin/true"]'), /warning: .*add a check to db/);
  assert.equal(found('url = "http://127.0.0.1/"'), "");
});
