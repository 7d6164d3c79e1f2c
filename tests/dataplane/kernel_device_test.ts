/** Tests a volume as a kernel block device. This needs the nbd module. */
import assert from "node:assert/strict";
import { KernelDevice } from "../../src/agent/volumes/kernel_device.ts";
import { whyNoNbdModule } from "../../src/resource/host/nbd_module.ts";
import { endConnection } from "../../src/os/net/sockets.ts";
import { MIB, randomBytes, type Replica, withRig } from "./fixtures.ts";

const NAME = "a kernel device survives a lost connection, and can be detached and cleaned up";
/** A high device number, which is unlikely to be in use. */
const PATH = "/dev/nbd15";

function deviceOf(state: string, notes: string[] = []): KernelDevice {
  const identity = { cluster: "web", node: "a", volume: "data", state };
  const link = `${state}/data.dev`;
  const settings = { ...identity, device: PATH, reserved: [], link, reconnect: 60_000 };
  return new KernelDevice(settings, (level, rule, text) => notes.push(`${level} ${rule}: ${text}`));
}

/** Writes 1 MiB to the device, syncs it to the volume, and reads it back. */
async function writeAndRead(offset: number): Promise<void> {
  const data = randomBytes(MIB);
  using file = await Deno.open(PATH, { read: true, write: true });
  await file.seek(offset, Deno.SeekMode.Start);
  await file.write(data);
  await file.sync();
  await file.seek(offset, Deno.SeekMode.Start);
  const read = new Uint8Array(MIB);
  for (let at = 0; at < MIB;) at += await file.read(read.subarray(at)) ?? MIB;
  assert.deepEqual(read, data);
}

/** Returns a list that collects the server's descriptor of each connection from the kernel. */
function watchConnections(replica: Replica): number[] {
  const connections: number[] = [];
  const adopt = replica.worker.adopt.bind(replica.worker);
  replica.worker.adopt = (client) => {
    connections.push(client.fd);
    adopt(client);
  };
  return connections;
}

const missing = Deno.uid() !== 0 ? "needs root" : whyNoNbdModule() && "needs the module nbd";
if (missing) Deno.test.ignore(`not run here (${missing}): ${NAME}`, () => {});
else {
  Deno.test(NAME, () =>
    withRig(async (rig) => {
      const notes: string[] = [];
      const device = deviceOf(rig.directory, notes);
      const replica = rig.start();
      const connections = watchConnections(replica);
      replica.worker.onServing = (entry) => device.serving(replica.worker, entry);
      await replica.until("ready", () => replica.ready !== null);
      await device.sweep();
      assert.equal(notes.length, 0);
      await rig.promote(replica);
      await device.attach();
      try {
        await writeAndRead(0);
        await assert.rejects(
          deviceOf("/other").attach(),
          /in use by bascule:.*:data\. Disconnect/,
        );

        endConnection(connections[0]!);
        await replica.until("a new connection", () => connections.length === 2);
        await writeAndRead(2 * MIB);

        const user = await Deno.open(PATH);
        // The search for users ignores this process, so its open descriptor is reported only after
        // the detach.
        await device.detach(false);
        assert.match(notes.join("\n"), /device-open: .* was disconnected while it was open/);
        user.close();
        await device.attach();
        await writeAndRead(4 * MIB);

        // Simulate a restarted agent, which has the same state directory.
        const successor = deviceOf(rig.directory, notes);
        await successor.sweep();
        await successor.close();
        assert.match(notes.join("\n"), /disconnected the leftover device \/dev\/nbd/);
      } finally {
        await device.close();
      }
    }));
}
