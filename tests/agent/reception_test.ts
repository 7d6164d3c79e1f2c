/** Tests what an agent adds to its heartbeats, and in which form a peer receives them. */
import assert from "node:assert/strict";
import dgram from "node:dgram";
import { once } from "node:events";
import { KeyRing } from "../../src/agent/links/key_ring.ts";
import { Reception } from "../../src/agent/links/reception.ts";
import { createKeyFile, loadKeys } from "../../src/config/secrets/key_file.ts";
import type { Heartbeat } from "../../src/protocol/messages.ts";
import { makeConfig } from "../cluster/configs.ts";
import { MODES, started } from "../cluster/operator.ts";
import { withDirectory } from "../status/fixtures.ts";
import { HEARTBEAT } from "../wire/heartbeat.ts";

/** Below the ephemeral ports, and distinct from those of `links_test.ts`. */
const PORT = 26_950;
const HOST = "127.0.0.1";
const POLL_MS = 20;

/** Node a with real links, and a plain socket in place of its peer b. */
async function connected(directory: string) {
  const state = started(makeConfig(MODES.survivor)).node("a").state!;
  const keyFile = `${directory}/key`;
  createKeyFile(keyFile);
  const config = {
    ...state.config,
    cluster: { ...state.config.cluster, keyFile },
    paths: { ...state.config.paths, state: directory },
    nodes: state.config.nodes.map((node, index) => ({
      ...node,
      links: [{ address: `udp://${HOST}`, host: HOST, port: PORT + index }],
    })),
  };
  const ignore = () => {};
  const ports = { node: "a", changed: ignore, note: ignore };
  const keys = new KeyRing(config.cluster, loadKeys(keyFile), ports);
  const socket = dgram.createSocket("udp4");
  await new Promise<void>((resolve) => socket.bind(PORT + 1, HOST, resolve));
  let delivered = ignore;
  const reception = new Reception({ ...state, config }, keys, {
    notices: [],
    note: ignore,
    frame: () => delivered(),
    exchangeReceived: ignore,
  });
  reception.findings = [];
  let seq = 0;
  const frameOf = (node: string, body: Heartbeat) => (
    { node, incarnation: state.self.incarnation, seq: ++seq, protocol: 1, body }
  );
  return {
    /** Returns a heartbeat of a as b receives it. It is repeated until the link is open. */
    async received(body = HEARTBEAT) {
      const timer = setInterval(() => reception.send("b", frameOf("a", body)), POLL_MS);
      const [datagram] = await once(socket, "message").finally(() => clearInterval(timer));
      const isReadable = datagram.includes('"type":"HEARTBEAT"');
      return { isReadable, body: keys.open(datagram)!.frame!.body as Heartbeat };
    },
    /** Resolves when a has passed a heartbeat of b on to its core. */
    sent(body: Heartbeat): Promise<void> {
      socket.send(keys.signer(frameOf("b", body))("a", false), PORT, HOST);
      return new Promise((resolve) => delivered = resolve);
    },
    async [Symbol.asyncDispose]() {
      socket.close();
      keys.close();
      await reception.close();
    },
  };
}

withDirectory("heartbeats have the flags that 0.6.0 expects of a current peer", async (dir) => {
  // Breaks when 0.6.0 would stop encrypting, compressing or exchanging events during an upgrade.
  await using pair = await connected(dir);
  const { isReadable, body } = await pair.received();
  const { decrypts, inflates, exchange, findings } = body;
  assert.deepEqual([decrypts, inflates, exchange, findings], [true, true, 3, []]);
  assert.ok(body.version !== undefined && body.probe !== undefined);
  assert.equal(isReadable, false);
});

withDirectory("a peer that cannot decrypt frames still hears this node", async (dir) => {
  // Breaks when an agent of an unsupported version considers this node dead, and takes over.
  await using pair = await connected(dir);
  const long = { ...HEARTBEAT, acknowledgements: "x".repeat(5000) };
  await pair.received();
  for (const decrypts of [false, true]) {
    await pair.sent({ ...HEARTBEAT, ...(decrypts && { decrypts }) });
    let heard = await pair.received(long);
    // A repeated heartbeat from before the peer's may still have been on its way.
    if (heard.isReadable === decrypts) heard = await pair.received(long);
    assert.equal(heard.isReadable, !decrypts);
  }
});
