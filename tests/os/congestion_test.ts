import assert from "node:assert/strict";
import { congestionControl, doNotPace, setCongestionControl } from "../../src/os/net/congestion.ts";
import { libc } from "../../src/os/libc.ts";
import {
  encodeInetSockaddr,
  listenTcp,
  localEndpoint,
  tcpSocket,
} from "../../src/os/net/sockets.ts";
import { roundTrip } from "../../src/os/net/tcp_info.ts";

/** Opens a TCP connection over the loopback interface. */
function connection(): number {
  const listener = listenTcp("127.0.0.1", 0);
  try {
    const sockaddr = encodeInetSockaddr("127.0.0.1", localEndpoint(listener)!.port);
    const fd = tcpSocket(sockaddr);
    assert.equal(libc.connect(fd, sockaddr, sockaddr.length), 0);
    return fd;
  } finally {
    libc.close(listener);
  }
}

const probe = connection();
const HAS_BBR = setCongestionControl(probe, "bbr");
libc.close(probe);

const PACED = "doNotPace replaces BBR on a connection to a local peer";
if (!HAS_BBR) Deno.test.ignore(`not run here (needs the module tcp_bbr): ${PACED}`, () => {});
else {
  Deno.test(PACED, () => {
    const fd = connection();
    try {
      assert.ok(setCongestionControl(fd, "bbr"));
      assert.ok(roundTrip(fd) < 2000);
      doNotPace(fd);
      assert.match(congestionControl(fd), /^(cubic|reno)$/);
    } finally {
      libc.close(fd);
    }
  });
}

Deno.test("doNotPace ignores algorithms other than BBR and invalid descriptors", () => {
  const fd = connection();
  try {
    assert.ok(setCongestionControl(fd, "reno"));
    doNotPace(fd);
    assert.equal(congestionControl(fd), "reno");
    assert.equal(setCongestionControl(fd, "none-of-that-name"), false);
  } finally {
    libc.close(fd);
  }
  doNotPace(-1);
  assert.equal(congestionControl(-1), "");
  assert.ok(Number.isNaN(roundTrip(-1)));
});
