/** The memory that a host reports for its virtual machines. */
import assert from "node:assert/strict";
import type { GroupConfig } from "../../../src/config/types.ts";
import { guestMemoryOf, memoryOf } from "../../../src/resource/vm/memory.ts";
import { parseRoot } from "../../../src/resource/vm/xml.ts";

Deno.test("the memory of a domain is read in libvirt's units, and is unknown if it is malformed", async () => {
  const cells = "<cpu><numa><cell memory='1' unit='GiB'/><cell memory='1048576'/></numa></cpu>";
  const module =
    "<devices><memory model='dimm'><target><size unit='M'>512</size></target></memory></devices>";
  const cases: [string, number][] = [
    ["<memory>2097152</memory><currentMemory>1024</currentMemory>", 2048],
    ["<memory unit='G'> 2 </memory>", 2048],
    ["<memory unit='GB'>2</memory>", 1908],
    ["<memory unit='bytes'>1048577</memory>", 2],
    [`<memory>1</memory>${cells}${module}`, 2560],
    ["<memory unit='pages'>2</memory>", NaN],
    ["<memory>-2</memory>", NaN],
    ["<memory/>", NaN],
    ["", NaN],
  ];
  for (const [xml, size] of cases) {
    assert.equal(memoryOf(await parseRoot(`<domain>${xml}</domain>`)), size, xml);
  }
});

Deno.test("a host reports only the groups whose guests it can all measure", async () => {
  const folder = await Deno.makeTempDir({ prefix: "bascule-memory-" });
  try {
    await Deno.mkdir(`${folder}/mounted`);
    const vm = (name: string, size: string, where = folder) => {
      const xml = `${where}/${name}.xml`;
      const text = `<domain><name>${name}</name><memory unit='MiB'>${size}</memory></domain>`;
      Deno.writeTextFileSync(xml, text);
      return { kind: "vm", name, xml };
    };
    const groups = Object.entries({
      pair: [vm("first", "100"), vm("second", "20")],
      partial: [vm("third", "100"), { kind: "vm", name: "absent", xml: `${folder}/absent.xml` }],
      // Breaks when the other nodes would reject the whole heartbeat for this number.
      huge: [vm("huge", "9".repeat(30))],
      files: [{ kind: "mount", path: `${folder}/mounted` }],
      stored: [vm("stored", "100", `${folder}/mounted`)],
    }).map(([name, resources]) =>
      ({ name, resources, candidates: ["node1"] }) as unknown as GroupConfig
    );
    const { total, guests } = (await guestMemoryOf(groups, "node1"))!;
    assert.deepEqual(guests, { pair: 120 });
    const installed = /^MemTotal: +(\d+)/.exec(Deno.readTextFileSync("/proc/meminfo"))![1];
    assert.equal(total, Math.floor(Number(installed) / 1024));
    assert.equal(await guestMemoryOf(groups, "witness"), undefined);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
