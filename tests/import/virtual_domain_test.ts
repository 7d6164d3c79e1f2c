/** The import of Pacemaker's `VirtualDomain`. */

import assert from "node:assert/strict";
import { DRBD, errorsOf, importedWith, topOf } from "./importing.ts";

function withVm(primaries: number, parameters: string, more = ""): string {
  const crm = `node 1: a\nnode 2: b
primitive drbd ocf:linbit:drbd params drbd_resource=r0
ms disk drbd meta master-max=${primaries} clone-max=2 notify=true
primitive guest VirtualDomain params config=/etc/vm/mail.xml ${parameters} meta allow-migrate=true op migrate_to timeout=300s interval=0
colocation with inf: guest disk:Master
order after inf: disk:promote guest:start\n${more}`;
  const answers = { witness: { name: "w", addresses: ["10.0.0.9"] }, sizes: ["1GiB"] };
  const text = importedWith(answers, DRBD, crm);
  assert.deepEqual(errorsOf(text), []);
  return text;
}

Deno.test("import: a VirtualDomain on two Primaries becomes a virtual machine that migrates", () => {
  const text = withVm(2, "migration_transport=ssh migration_network_suffix=-x snapshot=/s");
  const expected = '{ kind = "vm", name = "mail", xml = "/etc/vm/mail.xml", ' +
    'migrate = "qemu+ssh://{node}/system", migrate_options = ["--migrateuri=tcp://{node}-x"], ' +
    'migrate_timeout = "5m" }';
  assert.ok(text.includes(expected), text);
  assert.match(topOf(text), /snapshot/);
  assert.doesNotMatch(text, /migrate_to\b/);
  assert.match(withVm(2, "remoteuri=qemu+tcp://%n:1/system"), /"qemu\+tcp:\/\/\{node\}:1\/system"/);
});

Deno.test("import: a virtual machine that can no longer migrate is reported", () => {
  const partner = "primitive web systemd:web\ncolocation both inf: web guest";
  for (const text of [withVm(1, ""), withVm(2, "", partner)]) {
    assert.match(text, /\{ kind = "vm", name = "mail", xml = "\/etc\/vm\/mail.xml" \}/);
    assert.match(topOf(text), /reboots its virtual machines/);
  }
});

Deno.test("import: a domain of another hypervisor keeps its resource agent", () => {
  assert.match(withVm(1, "hypervisor=xen:///system"), /agent = "heartbeat:VirtualDomain"/);
});
