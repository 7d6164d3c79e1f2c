import assert from "node:assert/strict";
import { Journal, PAGE } from "../../src/status/journal.ts";
import { type JournalEntry, readJournal } from "../../src/status/journal_entries.ts";
import { must } from "../e2e/network.ts";
import { note, PROGRAM, withDirectory } from "./fixtures.ts";

const OPTIONS = { node: "a", moduleUrl: PROGRAM };

async function entries(journal: Journal, after: number): Promise<JournalEntry[]> {
  return JSON.parse(await journal.page(after));
}

async function texts(journal: Journal, after = 0): Promise<string[]> {
  return (await entries(journal, after)).map(({ id, text }) => `${id} ${text}`);
}

withDirectory(
  "the event log keeps its entries and continues its ids after a restart",
  async (dir) => {
    const first = Journal.open(dir, OPTIONS);
    const entry = first.append(note("taken"));
    assert.deepEqual({ ...entry, time: "" }, {
      id: 1,
      time: "",
      level: "info",
      rule: "take",
      group: "web",
      node: "a",
      text: "taken",
      known: { epoch: 4, sole: true },
    });
    assert.match(entry?.time ?? "", /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);
    assert.equal(first.append({ ...note("about b"), node: "b" })?.node, "b");
    await first.close();
    const second = Journal.open(dir, OPTIONS);
    second.append(note("released"));
    assert.deepEqual(await texts(second), ["1 taken", "2 about b", "3 released"]);
    assert.deepEqual(await texts(second, 2), ["3 released"]);
    assert.deepEqual(await texts(second, 99), []);
    assert.equal(second.last, 3);
    await second.close();
  },
);

withDirectory("the output of services does not displace entries of the event log", async (dir) => {
  const journal = Journal.open(dir, { node: "a", maxBytes: 1_000 });
  const taken = journal.append(note("take"));
  for (let line = 0; line < 100; line++) {
    assert.equal(journal.append({ ...note("output"), fleeting: true }), undefined);
  }
  assert.deepEqual(await entries(journal, 0), [taken]);
  await journal.close();
  assert.deepEqual(readJournal(dir), [taken]);
});

withDirectory("debug events are not stored in the event log", async (dir) => {
  const journal = Journal.open(dir, OPTIONS);
  assert.equal(journal.append(note("tick", "debug")), undefined);
  assert.equal(journal.last, 0);
  await journal.close();
});

withDirectory(
  "the event log drops a last line truncated at any byte, and keeps earlier lines",
  async (dir) => {
    const first = Journal.open(dir, OPTIONS);
    first.append(note("one"));
    first.append(note("two é"));
    await first.close();
    const path = `${dir}/journal.jsonl`;
    const whole = Deno.readFileSync(path);
    const line = whole.indexOf(0x0a) + 1;
    for (let cut = line; cut < whole.length; cut++) {
      Deno.writeFileSync(path, whole.subarray(0, cut));
      const journal = Journal.open(dir, OPTIONS);
      assert.deepEqual(await texts(journal), ["1 one"]);
      journal.append(note("next"));
      await journal.close();
      const again = Journal.open(dir, OPTIONS);
      assert.deepEqual(await texts(again), ["1 one", "2 next"]);
      await again.close();
    }
  },
);

withDirectory("the event log skips damaged lines", async (dir) => {
  const good = (id: number) =>
    JSON.stringify({ id, time: "t", level: "info", rule: "r", node: "a", text: "x", known: {} });
  Deno.writeTextFileSync(
    `${dir}/journal.jsonl`,
    [good(1), "{", "null", "[]", '{"id":"2"}', good(1), good(5), ""].join("\n"),
  );
  const journal = Journal.open(dir, OPTIONS);
  assert.deepEqual(await texts(journal), ["1 x", "5 x"]);
  assert.equal(journal.append(note("next"))?.id, 6);
  await journal.close();
});

withDirectory(
  "the event log is limited in size, and serves older pages from its files",
  async (dir) => {
    const journal = Journal.open(dir, { ...OPTIONS, maxBytes: 400_000 });
    for (let n = 1; n <= 8000; n++) journal.append(note(`note ${n}`));
    await journal.written();
    const sizes = ["journal.jsonl", "journal.1.jsonl"].map((name) =>
      Deno.statSync(`${dir}/${name}`).size
    );
    assert.ok(sizes.every((size) => size <= 400_000), `${sizes}`);
    assert.deepEqual(await texts(journal, 7998), ["7999 note 7999", "8000 note 8000"]);
    const oldest = await entries(journal, 0);
    assert.equal(oldest.length, PAGE);
    assert.ok(oldest[0]!.id > 1 && oldest[0]!.id < 7000, "from the files, not from memory");
    assert.equal(oldest.at(-1)!.id, oldest[0]!.id + PAGE - 1);
    await journal.close();
    const again = Journal.open(dir, OPTIONS);
    assert.equal(again.last, 8000);
    await again.close();
  },
);

withDirectory(
  "the event log reports a write failure once, and recovers when the disk works",
  async (dir) => {
    const told: string[] = [];
    const journal = Journal.open(`${dir}/state`, {
      node: "a",
      maxBytes: 1,
      onFailure: (text) => told.push(text),
    });
    journal.append(note("one"));
    Deno.removeSync(`${dir}/state`, { recursive: true });
    journal.append(note("two"));
    journal.append(note("three"));
    await journal.written();
    assert.equal(told.length, 1);
    assert.match(told[0]!, /cannot write the event log .* Check the disk and its free space/);
    assert.deepEqual(await texts(journal), ["1 one", "2 two", "3 three"]);
    Deno.mkdirSync(`${dir}/state`);
    Deno.writeTextFileSync(`${dir}/state/journal.jsonl`, "");
    journal.append(note("four"));
    await journal.close();
    const again = Journal.open(`${dir}/state`, OPTIONS);
    assert.deepEqual(await texts(again), ["4 four"]);
    await again.close();
  },
);

withDirectory("old pages of the event log are not parsed on the main thread", async (dir) => {
  // Breaks when reading old events delays heartbeats, or concurrent requests get each other's
  // pages.
  const journal = Journal.open(dir, OPTIONS);
  for (let n = 1; n <= 12_000; n++) journal.append(note(`note ${n}`));
  const { parse } = JSON;
  let parsed = 0;
  JSON.parse = (text) => (parsed++, parse(text));
  const asked = [8000, 0, 2000];
  const pages = await Promise.all(asked.map((after) => journal.page(after)))
    .finally(() => JSON.parse = parse);
  await journal.close();
  assert.equal(parsed, 0);
  assert.deepEqual(
    pages.map((json) => parse(json)).map((page) => [page.length, page[0].id, page.at(-1).id]),
    asked.map((after) => [PAGE, after + 1, after + PAGE]),
  );
});

withDirectory("the event log keeps at most 2,000 entries in memory", async (dir) => {
  // Breaks when an agent's memory grows with every event, for example with every switchover.
  const journal = Journal.open(dir, OPTIONS);
  let most = 0;
  for (let n = 1; n <= 4500; n++) {
    journal.append(note(`note ${n}`));
    most = Math.max(most, journal.newest(n).length);
  }
  await journal.close();
  assert.equal(most, 2000);
});

withDirectory("an unreadable page of the event log fails only that request", async (dir) => {
  const journal = Journal.open(dir, OPTIONS);
  const broken = Journal.open(`${dir}/other`, { ...OPTIONS, moduleUrl: "data:text/javascript,x" });
  for (let n = 1; n <= 3000; n++) [journal, broken].forEach((each) => each.append(note(`${n}`)));
  await assert.rejects(broken.page(0), /cannot read the event log in .*other: .*x is not defined/);
  Deno.mkdirSync(`${dir}/journal.1.jsonl`);
  await assert.rejects(journal.page(0), /cannot read the event log in .*: Is a directory/);
  Deno.removeSync(`${dir}/journal.1.jsonl`);
  assert.equal((await entries(journal, 0)).length, PAGE);
  await Promise.all([journal.close(), broken.close()]);
});

withDirectory(
  "a page request without free file descriptors fails instead of crashing",
  async (dir) => {
    const script = `
    import { PageReader } from "${import.meta.resolve("../../src/status/journal_pages.ts")}";
    const reader = new PageReader("${dir}", "${PROGRAM}");
    const held = [];
    try { for (;;) held.push(Deno.openSync("/dev/null")); } catch { held.pop().close(); }
    await reader.read(0, 1).catch(({ message }) => console.log(message));`;
    const said = await must(["prlimit", "--nofile=200", Deno.execPath(), "eval", script]);
    assert.match(said, /cannot read the event log .*: the agent has too many open files/);
  },
);
