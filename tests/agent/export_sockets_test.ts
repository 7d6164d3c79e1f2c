/** Tests the listening socket that several volumes share. */
import assert from "node:assert/strict";
import { ExportSockets } from "../../src/agent/volumes/export_sockets.ts";
import type { VolumeWorker } from "../../src/dataplane/control/handle.ts";
import type { NbdExport } from "../../src/nbd/mod.ts";
import { closeQuietly } from "../../src/os/libc.ts";
import { configOf, SAMPLE } from "../config/sample.ts";
import { until } from "../wait.ts";

Deno.test("a shared export whose address is taken listens once the address is free", async () => {
  const dir = Deno.makeTempDirSync();
  const path = `${dir}/nbd.sock`;
  const volumes = configOf(SAMPLE).volumes.map((volume) => (
    { ...volume, export: { ...volume.export, address: `unix:${path}`, path } }
  ));
  const [rules, listeners] = [[] as string[], [] as number[]];
  const sockets = new ExportSockets(volumes, (_, rule) => rules.push(rule));
  const worker = { exports: () => {}, listen: (fd: number) => listeners.push(fd) };
  try {
    Deno.writeTextFileSync(path, "");
    for (const { name } of volumes) {
      sockets.serving(name, worker as unknown as VolumeWorker, { name } as NbdExport);
    }
    assert.deepEqual([rules[0], listeners.length], ["export-listen", 0]);
    Deno.removeSync(path);
    await until("both volumes listen", () => listeners.length === 2);
    (await Deno.connect({ transport: "unix", path })).close();
    // Breaks when the agent deletes a file that has replaced its socket.
    Deno.removeSync(path);
    Deno.writeTextFileSync(path, "foreign");
    sockets.close();
    assert.equal(Deno.readTextFileSync(path), "foreign");
  } finally {
    listeners.forEach((fd) => closeQuietly(fd));
    sockets.close();
    Deno.removeSync(dir, { recursive: true });
  }
});
