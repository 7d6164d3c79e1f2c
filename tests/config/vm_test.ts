/** Resources of kind `vm`: their configuration, and the checks of their XML files. */
import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import type { VmResource } from "../../src/config/types.ts";
import { checkDisks, flawsOf } from "../../src/resource/vm/flaws.ts";
import { readDefinition } from "../../src/resource/vm/definition.ts";
import { blocksOf } from "../docs/pages.ts";
import { diffLines } from "./diff_lines.ts";
import { configurationsOf } from "../guides/configurations.ts";

const [TOML] = configurationsOf("virtual-machines");
const XML = blocksOf("docs/guides/virtual-machines.md").find(({ language }) => language === "xml")
  ?.text;

const { signal } = new AbortController();
const STATE = 'state = "volume:firmware"';
const OTHER = '[groups.other]\nresources = ["systemd:other"]\n';

const parsed = (from = "", to = "") => parseConfig(TOML!.replace(from, to), "bascule.toml");
const resourcesOf = ({ config }: ReturnType<typeof parsed>) =>
  config!.groups.find(({ name }) => name === "guest")!.resources;

Deno.test("vm: the defaults", () => {
  const { xml, migration, stopTimeout } = resourcesOf(parsed())[2] as VmResource;
  assert.deepEqual([xml, stopTimeout], ["/etc/bascule/guest.xml", 120_000]);
  assert.deepEqual(migration, { uri: "qemu+ssh://{node}/system", timeout: 600_000, options: [] });
  assert.deepEqual(
    resourcesOf(
      parsed('{ kind = "vm", name = "guest", migrate = true, ' + `${STATE} }`, '"vm:guest"'),
    ),
    resourcesOf(parsed(`migrate = true, ${STATE}`, "migrate = false")),
  );
});

Deno.test("vm: invalid settings are refused with the reason", () => {
  const cases = [
    ['name = "guest"', 'name = "7"', /must not be a number/],
    ['name = "guest"', 'name = "../x"', /not a valid name/],
    ["migrate = true", 'migrate = "qemu+ssh://node2/system"', /\{node\} stands for/],
    ["migrate = true", 'migrate_timeout = "1m"', /add migrate = true/],
    ["migrate = true", 'migrate = true, migrate_options = ["--postcopy"]', /not supported/],
    ["[groups.guest]", `${OTHER}together_with = ["guest"]\n[groups.guest]`, /migrates live/],
    ["[groups.guest]", `${OTHER}[groups.guest]\ntogether_with = ["other"]`, /migrates live/],
    [STATE, 'state = "firmware"', /write "volume:NAME"/],
    ['"volume:firmware",', "", /list "volume:firmware" before/],
    ['"8MiB"', '"2MiB"', /smaller than 4 MiB/],
    ["shared = true", "", /add shared = true to \[volumes.data\]/],
    ['"volume:data",', '"volume:data", "ip:192.0.2.3/24",', /ip:\S+ cannot move with it/],
    ['prefer = ["node1", "node2"]', "everywhere = true", /vm:guest must not be active on several/],
  ] as const;
  for (const [from, to, expected] of cases) {
    const { config, problems } = parsed(from, to);
    assert.equal(config, undefined, to);
    assert.match(problems.map(({ message }) => message).join("\n"), expected);
  }
});

Deno.test("vm: a push of other migration settings does not reboot the guest", () => {
  const changesOf = (to: string) =>
    diffLines(parsed().config!, parsed("migrate = true", to).config!, "node1").groups;
  assert.equal(changesOf('migrate = "qemu+tls://{node}/system"'), undefined);
  assert.deepEqual(changesOf('xml = "/other.xml"')?.[0]?.restarts, ["vm:guest"]);
});

Deno.test("vm: check --host reports a definition that would lose data or its identity", async () => {
  const xml = await Deno.makeTempFile();
  const [volume, , vm] = resourcesOf(parsed());
  const check = (from: string | RegExp, to: string, before = [volume!], own = vm) => {
    Deno.writeTextFileSync(xml, XML!.replace(from, to));
    return readDefinition({ ...vm as VmResource, xml })
      .then((domain) =>
        flawsOf(domain, { vm: own as VmResource, before, storage: parsed().config! }, signal)
      ).then((flaws) => flaws.join("\n"), String);
  };
  const link = "/run/bascule/data.dev";
  const disk = (type: string, source: string, cache = "none") =>
    check(/<disk.*<\/disk>/s, `<disk type='${type}'><driver cache='${cache}'/>${source}</disk>`);
  const socket = (name: string) => `<source><host socket='/run/bascule/${name}.sock'/></source>`;
  const withState = (to: string) =>
    check("", "", [volume!], resourcesOf(parsed(`, ${STATE}`, to))[2]);
  try {
    assert.equal(await check("", ""), "");
    assert.match(await check(link, "/dev/vg0/data"), /vda is the backing disk of volume data/);
    assert.match(await check(link, "/var/guest.img"), /is not replicated/);
    assert.match(await check("", "", []), /List "volume:data" before/);
    assert.match(await check("cache='none'", ""), /Set cache='none'/);
    assert.match(await disk("network", socket("data")), /Set error_policy='stop'/);
    assert.match(await disk("network", socket("firmware")), /volume that state specifies/);
    assert.equal(await disk("network", "<source protocol='rbd' name='a/b'/>", "writeback"), "");
    assert.match(await disk("network", "<source protocol='rbd'/>", "unsafe"), /cache='none'/);
    assert.match(await disk("dir", "<source dir='/var'/>"), /is not replicated/);
    assert.match(await disk("nvme", "<source type='pci'/>"), /NVMe device .* not replicated/);
    assert.match(await disk("vhostuser", "<source path='/s'/>"), /cannot be checked/);
    assert.match(await disk("future", ""), /type "future" is unknown/);
    assert.equal(await disk("file", "<source file='/var/swap'/><transient/>"), "");
    assert.match(await withState(""), /without its TPM state and UEFI variables/);
    assert.match(await withState(', state = "/var/local"'), /without its TPM state/);
    assert.match(await check("'emulator'", "'passthrough'"), /TPM belongs to the host/);
    assert.match(await check(/<uuid.*|<mac.*|<tpm.*/g, ""), /no <uuid>.*\n.*no <mac>/);
    assert.match(await check(">guest<", ">other<"), /describes the domain other, not guest/);
    assert.match(await check("</domain>", ""), /is not valid XML/);
  } finally {
    await Deno.remove(xml);
  }
});

Deno.test("vm: a backing disk is refused under any of its names", async () => {
  const directory = await Deno.makeTempDir();
  const vm = { ...resourcesOf(parsed())[2] as VmResource, xml: `${directory}/xml` };
  try {
    Deno.writeTextFileSync(`${directory}/disk`, "");
    Deno.symlinkSync("disk", `${directory}/alias`);
    Deno.writeTextFileSync(vm.xml, XML!.replace("/run/bascule/data.dev", `${directory}/alias`));
    await checkDisks(vm, { backingDisks: [`${directory}/other`] }, signal);
    await assert.rejects(
      checkDisks(vm, { backingDisks: [`${directory}/disk`] }, signal),
      /bypasses replication/,
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
