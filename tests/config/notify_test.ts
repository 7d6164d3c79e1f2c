import assert from "node:assert/strict";
import { diffLines } from "./diff_lines.ts";
import { configOf, problemsOf, SAMPLE } from "./sample.ts";

const withChannel = (keys: string, name = "ops") =>
  `${SAMPLE}[notify.channels]\n${name} = { ${keys} }\n`;

Deno.test("channels have defaults, and a file without them keeps its parsed form", () => {
  assert.ok(!("notify" in configOf(SAMPLE)));
  assert.deepEqual(configOf(withChannel('kind = "mail", to = ["root"]')).notify, {
    channels: [{
      ...{ name: "ops", kind: "mail", to: ["root"], sendmail: "/usr/sbin/sendmail" },
      ...{ minSeverity: "warning", timeout: 10_000 },
    }],
  });
  assert.equal(configOf(`${SAMPLE}[notify]\nreminder = "never"\n`).notify?.reminder, Infinity);
});

Deno.test("each mistake in a channel is one error, which never quotes a URL", () => {
  const mistakes: [keys: string, error: RegExp, name?: string][] = [
    ['url = "https://example.org/SECRET"', /kind = "mail"/],
    ['kind = "slak", url = "https://example.org/SECRET"', /"slack"/],
    ['kind = "slack"', /the URL is missing/],
    ['kind = "slack", url = "https://example.org/SECRET", url_file = "/x"', /exclude each other/],
    ['kind = "slack", url = "example.org/SECRET"', /not a valid URL/],
    ['kind = "webhook", url = "file:///SECRET"', /not a valid URL/],
    ['kind = "ntfy", url = "https://example.org?SECRET"', /has no topic/],
    ['kind = "mail", to = ["-oQ/tmp"]', /not a valid mail address/],
    ['kind = "mail", to = ["a@example.org\\nBcc: b@example.org"]', /not a valid mail address/],
    ['kind = "mail", to = ["root"], from = "Admin <a@example.org>"', /not a valid mail address/],
    ['kind = "mail", to = ["root"], url = "https://example.org/SECRET"', /unknown key/],
    ['kind = "mail", to = ["root"], nodes = ["x"]', /"x" is not a node/],
    ['kind = "mail", to = ["root"]', /reserved/, "alert"],
  ];
  for (const [keys, error, name] of mistakes) {
    const problems = problemsOf(withChannel(keys, name));
    assert.equal(problems.length, 1, problems.join("\n"));
    assert.match(problems[0]!, error);
    assert.doesNotMatch(problems[0]!, /SECRET/);
  }
});

Deno.test("changes of the channels apply immediately and show only the host of a URL", () => {
  const live = (before: string, after: string) => {
    const { live, ...rest } = diffLines(configOf(before), configOf(after), "a");
    assert.deepEqual(rest, { restart: [], refused: [] });
    return live;
  };
  const slack = (secret: string) =>
    withChannel(`kind = "slack", url = "https://me:${secret}@example.org/${secret}"`);
  assert.deepEqual(live(SAMPLE, slack("one")), ["notify.channels.ops is new"]);
  assert.deepEqual(live(slack("one"), slack("two")), [
    'notify.channels.ops.url differs in a hidden value: "https://example.org/…"',
  ]);
  assert.deepEqual(live(SAMPLE, `${SAMPLE}[notify]\ndelay = "1m"\n`), [
    'notify.delay was not set, becomes "1m"',
  ]);
});
