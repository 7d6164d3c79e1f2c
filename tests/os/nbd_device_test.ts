import assert from "node:assert/strict";
import { changeAttributes, connectAttributes, connectNbd } from "../../src/os/device/nbd_device.ts";
import { encodeMessage } from "../../src/os/net/netlink_message.ts";
import { hasHungUp, socketPair } from "../../src/os/net/sockets.ts";
import { closeQuietly, libc } from "../../src/os/libc.ts";
import { bytes } from "../nbd/fixtures.ts";
import { testUnless } from "../needs.ts";

const DEVICE = { index: 3, backend: "b" };
const NOTHING = new Uint8Array(0);
/** The header of a netlink attribute with an eight-byte value, in hex. */
const eight = (type: string) => `0c00${type}00`;

Deno.test("a connect request is encoded as linux/nbd-netlink.h specifies", () => {
  const attributes = connectAttributes({
    ...DEVICE,
    fd: 7,
    size: 2 ** 40,
    blockSize: 512,
    flags: 0x12d,
    reconnect: 60,
  });
  const expected = bytes(
    "0800 0100 03000000",
    "0600 0a00 6200 0000",
    `${eight("02")} 0000000000010000`,
    `${eight("03")} 0002000000000000`,
    `${eight("04")} 0000000000000000`,
    `${eight("08")} 3c00000000000000`,
    `${eight("05")} 2d01000000000000`,
    "1000 0700 0c00 0100 0800 0100 07000000",
  );
  assert.deepEqual(encodeMessage(0, 0, 0, NOTHING, attributes).subarray(16), expected);
});

Deno.test("a reconfigure request contains only the device, its backend and the changed values", () => {
  const encode = (change: { size?: number; fd?: number }) =>
    encodeMessage(0, 0, 0, NOTHING, changeAttributes({ ...DEVICE, ...change })).subarray(16);
  const device = "0800 0100 03000000 0600 0a00 6200 0000";
  assert.deepEqual(encode({ size: 4096 }), bytes(device, `${eight("02")} 0010000000000000`));
  const socket = "1000 0700 0c00 0100 0800 0100 09000000";
  assert.deepEqual(encode({ fd: 9 }), bytes(device, socket));
});

// Skip this test if the nbd module is loaded, because it would then connect a real device.
const hasModule = exists("/sys/module/nbd") ? "needs a kernel without the module nbd" : undefined;
testUnless(hasModule, "connectNbd fails with ENOENT if the kernel has no nbd module", async () => {
  const connect = { ...DEVICE, fd: 0, size: 4096, blockSize: 512, flags: 1, reconnect: 1 };
  // The request can block, so it must not be sent from the main thread.
  const calls = libc as { sendto: typeof libc.sendto };
  const { sendto } = calls;
  calls.sendto = () => assert.fail("the request was sent from the main thread");
  try {
    await assert.rejects(connectNbd(connect), { code: "ENOENT" });
  } finally {
    calls.sendto = sendto;
  }
});

Deno.test("hasHungUp becomes true when the peer closes the connection", () => {
  const [one, other] = socketPair();
  assert.equal(hasHungUp(one), false);
  closeQuietly(other);
  assert.equal(hasHungUp(one), true);
  closeQuietly(one);
});

function exists(path: string): boolean {
  try {
    return Deno.statSync(path).isDirectory;
  } catch {
    return false;
  }
}
