/** How the agent reads libvirt's states and XML, and what it changes in a definition. */
import assert from "node:assert/strict";
import { times } from "../../../src/config/groups/resource_context.ts";
import { EffectCollector } from "../../../src/resource/runner/effect_collector.ts";
import { slotOf } from "../../../src/resource/runner/runner_types.ts";
import { originOf, withOrigin } from "../../../src/resource/vm/marks.ts";
import { withLastingTpm } from "../../../src/resource/vm/definition.ts";
import { diskDifferences } from "../../../src/resource/vm/disks.ts";
import { emulatedTpm, stateFilesOf } from "../../../src/resource/vm/firmware_paths.ts";
import { checkHostNeeds } from "../../../src/resource/vm/host_needs.ts";
import { conditionOf } from "../../../src/resource/vm/states.ts";
import { parseRoot, select } from "../../../src/resource/vm/xml.ts";

const textOf = (devices: string, more = "") =>
  `<!-- é 😀 -->\r\n<domain><name>g</name>${more}\r\n<devices>${devices}</devices></domain>`;
const domainOf = (devices: string, more = "") => parseRoot(textOf(devices, more));

Deno.test("vm: unrecognized domain states and pause reasons are classified as unknown", () => {
  assert.deepEqual(
    ["running (crashed)", "crashed (panicked)", "paused (unknown)", "paused (new)", "new"].map(
      conditionOf,
    ),
    ["serving", "broken", "stalled", "unknown", "unknown"],
  );
});

Deno.test("vm: a TPM is made persistent, and gets a fixed directory", async () => {
  for (const attribute of ["", 'persistent_state = "no"']) {
    const tpm = `<tpm><backend type='emulator' version='2.0' ${attribute}/></tpm>`;
    const domain = await parseRoot(await withLastingTpm(textOf(tpm)));
    assert.equal(emulatedTpm(domain)!.attributes.persistent_state, "yes");
    assert.deepEqual(stateFilesOf(domain).map(({ path }) => path), [
      "/var/lib/libvirt/swtpm/cd0aa985-6147-b6c5-b4ff-2b7dfee5da20/tpm2/tpm2-00.permall",
    ]);
  }
});

Deno.test("vm: the UEFI variables are found in each notation", async () => {
  const cases = {
    "<os firmware='efi'/>": "/var/lib/libvirt/qemu/nvram/g_VARS.fd",
    "<os><nvram template='/t'>/v</nvram></os>": "/v",
    "<os><nvram type='file'><source file='/v'/></nvram></os>": "/v",
    "<os firmware='efi'><nvram type='network'/></os>": undefined,
    "<os firmware='efi'><loader stateless='yes'/></os>": undefined,
  };
  for (const [os, path] of Object.entries(cases)) {
    assert.equal(stateFilesOf(await domainOf("", os))[0]?.path, path);
  }
});

Deno.test("vm: the adoption mark is added to existing metadata and replaces an earlier mark", async () => {
  for (const metadata of ["", "<metadata/>", "<metadata><x/></metadata>"]) {
    const domain = await parseRoot(
      await withOrigin(await withOrigin(textOf("", metadata), "a"), "b"),
    );
    assert.deepEqual([originOf(domain), select(domain, "metadata").length], ["b", 1]);
  }
});

Deno.test("vm: the comparison with the XML file reports attached and detached disks, but ignores CDs", async () => {
  const disk = (target: string, device = "disk") =>
    `<disk device='${device}'><source file='/d'/><target dev='${target}'/></disk>`;
  const running = await domainOf(disk("vda") + disk("vdb") + disk("sda", "cdrom"));
  assert.deepEqual(diskDifferences(running, await domainOf(disk("vda") + disk("vdc"))), [
    "disk vdb is /d, but the XML file specifies no such disk",
    "disk vdc is not attached, but the XML file specifies /d",
  ]);
});

Deno.test("vm: a missing bridge or CD image is found before a start", async () => {
  const check = async (devices: string) => checkHostNeeds(await domainOf(devices), []);
  const cd = (more: string) => `<disk device='cdrom'><source file='/missing.iso' ${more}/></disk>`;
  await check(cd("startupPolicy='optional'"));
  await assert.rejects(check(cd("")), /needs \/missing.iso/);
  const card = "<interface type='bridge'><source bridge='missing0'/></interface>";
  await assert.rejects(check(card), /bridge missing0 does not exist/);
});

Deno.test("vm: a short stop_timeout does not limit the exit of a killed QEMU", () => {
  const slot = slotOf({
    ...times(true),
    stopTimeout: 2000,
    kind: "vm",
    id: "vm:g",
    suspends: false,
  });
  new EffectCollector([slot]).run(0, 0, "forcedStop");
  assert.ok(slot.operation!.deadline > 43_000);
});
