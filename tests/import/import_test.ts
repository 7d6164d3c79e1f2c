import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { formatProblem } from "../../src/config/syntax/problem.ts";
import { ImportError, type SourceFile, type Surroundings } from "../../src/import/draft.ts";
import { importConfiguration, includesOf } from "../../src/import/import.ts";

const SAMPLES = new URL("samples/", import.meta.url).pathname;
const EXPECTED = new URL("expected/", import.meta.url).pathname;
const NOWHERE: Surroundings = { addressesOf: () => [], sizeOf: () => undefined };

function sample(folder: string, ...names: string[]): SourceFile[] {
  return names.map((name) => ({
    name,
    text: Deno.readTextFileSync(`${SAMPLES}${folder}/${name}`),
  }));
}

/** What `check` says of a configuration, once a person has done what its first lines ask for. */
function errorsOf(text: string, ...edits: [string | RegExp, string][]): string[] {
  const done = edits.reduce((before, [from, to]) => {
    const after = before.replace(from, to);
    assert.notEqual(after, before, `${from} is in the text`);
    return after;
  }, text);
  const { problems } = parseConfig(done, "bascule.toml");
  return problems.filter(({ severity }) => severity === "error")
    .map((each) => formatProblem("bascule.toml", each));
}

const WITNESS: [RegExp, string] = [
  /# \[nodes\.witness\]\n# witness = true\n# links = .*/,
  `[nodes.witness]\nwitness = true\nlinks = ["udp://203.0.113.9:6940"]`,
];
const SIZE: [string, string] = [`# size = "…B"`, `size = "20GiB"`];

/** Registers a test: the files give the text in `expected/`, which is good after the edits. */
function imports(
  name: string,
  files: readonly SourceFile[],
  surroundings: Surroundings,
  edits: [string | RegExp, string][],
): void {
  Deno.test(`import: ${name}`, () => {
    const text = importConfiguration(files, surroundings);
    const path = `${EXPECTED}${name}.toml`;
    if (Deno.env.get("BASCULE_REWRITE") === "1") Deno.writeTextFileSync(path, text);
    assert.equal(text, Deno.readTextFileSync(path));
    assert.deepEqual(errorsOf(text, ...edits), []);
  });
}

const TALK = sample("2005", "ha.cf", "authkeys", "haresources", "drbd.conf");
/** A node of that cluster: names and devices are known. */
const SERVEUR_A: Surroundings = {
  addressesOf: (
    host,
  ) => ({ "serveur-a": ["130.66.201.1"], "serveur-b": ["130.66.201.2"] }[host] ?? []),
  sizeOf: (device) => device === "/dev/drbd0" ? 20 * 2 ** 30 + 512 : undefined,
};
imports("heartbeat-and-drbd-elsewhere", TALK, NOWHERE, [WITNESS, SIZE]);
imports("heartbeat-and-drbd", TALK, SERVEUR_A, [WITNESS]);
imports(
  "drbd-9",
  sample("drbd9", "drbd.conf", "drbd.d/global_common.conf", "drbd.d/web.res"),
  NOWHERE,
  [SIZE, SIZE, ["links = []", `links = ["udp://10.1.1.33:6940"]`]],
);
imports("keepalived", sample("keepalived", "a.conf", "b.conf"), NOWHERE, [WITNESS]);
imports(
  "pacemaker",
  sample("pacemaker", "cib.xml", "corosync.conf", "shop.res"),
  NOWHERE,
  [],
);

/** Imports texts, named by their numbers. */
function importTexts(...texts: string[]): string {
  return importConfiguration(texts.map((text, index) => ({ name: `${index}`, text })), NOWHERE);
}

Deno.test("import: whose address is whose is a guess only where no file says it", () => {
  const cf = "node a b\nucast eth0 10.0.0.2\nucast eth0 10.0.0.1\n";
  assert.match(
    importTexts(cf).replaceAll("\n#  ", ""),
    /10\.0\.0\.2 was assigned to a, 10\.0\.0\.1 was assigned to b/,
  );
  const drbd = `resource r { on a { disk /dev/x; address 10.0.0.1:7788; }
    on b { disk /dev/x; address 10.0.0.2:7788; } }`;
  const told = importTexts(cf, drbd);
  assert.doesNotMatch(told, /was assigned to/);
  assert.match(told, /\[nodes\.a\]\nlinks = \["udp:\/\/10\.0\.0\.1:6940"\]/);
});

Deno.test("import: an address without a prefix length is a guess, and is said to be one", () => {
  const text = importTexts("a 10.0.0.3 httpd\nb IPaddr::10.0.0.4/24/eth0:1\n");
  assert.match(text, /- the prefix length of 10\.0\.0\.3\/24 is a guess/);
  assert.match(text, /address = "10\.0\.0\.4\/24", interface = "eth0"/);
});

Deno.test("import: two mounts on two volumes keep their devices apart", () => {
  const resource = (name: string, minor: number) =>
    `resource ${name} { device /dev/drbd${minor}; disk /dev/${name}; meta-disk internal;
      on a { address 10.0.0.1:778${minor}; } on b { address 10.0.0.2:778${minor}; } }`;
  const haresources = "a drbddisk::x drbddisk::y Filesystem::/dev/drbd1::/one::ext3 " +
    "Filesystem::/dev/drbd2::/two\n";
  const text = importTexts(resource("x", 1), resource("y", 2), haresources);
  assert.match(text, /\{ kind = "mount", path = "\/one", device = "\/dev\/nbd1", type = "ext3" \}/);
  assert.match(text, /"mount:\/two"/);
});

Deno.test("import: what is no configuration, or half of one, says where and why", () => {
  const refused: [string, RegExp][] = [
    ["", /^0: the file format is not recognized; specify ha\.cf/],
    ["resource r {\n  on a {\n", /^0:2: the section that begins here is not closed/],
    ["resorce r {\n  device /dev/drbd0;\n}\n", /^0: the file format is not recognized/],
    ["resource r { }\n}", /^0:2: this } has no matching {/],
    ['resource r {\n  disk "/dev/x;\n}', /^0:2: this quotation mark is never closed/],
    ["primitive ip IPaddr2 params ip=10.0.0.1\n", /import the output of "cibadmin --query"/],
    ["<cib><configuration></cib>", /<\/cib> does not match the open element/],
  ];
  for (const [text, why] of refused) {
    assert.throws(
      () => importTexts(text),
      (error) => error instanceof ImportError && why.test(error.message),
      text,
    );
  }
});

Deno.test("import: what the old files have wrong themselves is said at the top", () => {
  const text = importTexts("a 10.0.0.3/24 httpd\na 10.0.0.3/24 ftpd\n");
  assert.match(
    text.slice(0, text.indexOf("[cluster]")).replaceAll("\n#  ", ""),
    /- groups\.ftpd\.resources\[0\]: virtual IP address 10\.0\.0\.3 is already used by groups\.httpd/,
  );
});

Deno.test("import: passwords stay in the old files", () => {
  const text = importTexts("node a b\nstonith_host * baytech 10.0.0.3 login sesame\n");
  assert.match(text, /"stonith_host …"/);
  assert.doesNotMatch(text, /sesame/);
});

Deno.test("import: a text cannot leave its comment", () => {
  const text = importTexts(
    'resource r { net { shared-secret "top"; ping-int "1\n[nodes.evil]"; } }',
  );
  assert.doesNotMatch(text, /^\[nodes\.evil\]/m);
  assert.doesNotMatch(text, /top"/);
});

Deno.test("import: whatever is in a name, the result can be read", () => {
  const text = importTexts('a 10.0.0.3/24 Thing::\x7f\x01\\"é\n');
  const { config, problems } = parseConfig(text, "bascule.toml");
  assert.equal(config, undefined);
  assert.deepEqual(problems.filter(({ message }) => /ontrol/.test(message)), []);
});

Deno.test("import: included files are named", () => {
  const [file] = sample("drbd9", "drbd.conf");
  assert.deepEqual(includesOf(file!), ["drbd.d/global_common.conf", "drbd.d/*.res"]);
  assert.deepEqual(includesOf({ name: "k", text: "global_defs {\n}\ninclude /etc/k/*.conf\n" }), [
    "/etc/k/*.conf",
  ]);
});
