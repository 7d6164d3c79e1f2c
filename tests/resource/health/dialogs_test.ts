/** The dialogs of the application protocols, against servers that replay what real ones send. */
import assert from "node:assert/strict";
import dgram from "node:dgram";
import { requestEndpoint } from "../../../src/resource/health/request.ts";

const bytes = (text: string) => Uint8Array.from(text, (letter) => letter.charCodeAt(0));

/** A step that begins with ">" must be received. Any other step is sent. */
async function play(url: string, steps: readonly string[]): Promise<string> {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  let isAlive = false;
  const options = { timeout: 60_000, alive: () => void (isAlive = true) };
  const result = requestEndpoint(
    { url, address: "127.0.0.1", ...listener.addr },
    undefined,
    options,
  );
  {
    using connection = await listener.accept();
    for (const step of steps) {
      if (!step.startsWith(">")) await connection.write(bytes(step));
      else {
        const buffer = new Uint8Array(200);
        const received = buffer.subarray(0, await connection.read(buffer) ?? 0);
        assert.equal(String.fromCharCode(...received), step.slice(1), url);
      }
    }
  }
  return await result === null ? "served" : isAlive ? "alive" : "failed";
}

const BIND = ">\x30\x0c\x02\x01\x01\x60\x07\x02\x01\x03\x04\x00\x80\x00";
const bound = (code: string) => `\x30\x0c\x02\x01\x01\x61\x07\x0a\x01${code}\x04\x00\x04\x00`;
const UNBIND = ">\x30\x05\x02\x01\x02\x42\x00";
const HANDSHAKE = "\x10\0\0\0\x0a5.5.5-10.11.19\0";
const LOGIN = `>\x2a\0\0\x01\x01\x82\x08\0\0\0\0\x01\x21${"\0".repeat(23)}bascule\0\0\0`;
const STARTUP = ">\0\0\0\x20\0\x03\0\0user\0app\0database\0caf\xe9\0\0";

const DIALOGS: readonly (readonly [url: string, result: string, ...steps: string[]])[] = [
  ["smtp://h", "served", "220 mail ESMTP Postfix\r\n", ">QUIT\r\n", "221 2.0.0 Bye\r\n"],
  ["smtp://h", "served", "220-mail ESMTP\r\n220 mail ESMTP\r\n", ">QUIT\r\n"],
  ["smtp://h", "alive", "421 4.7.0 mail Error: too many connections\r\n"],
  ["smtp://h", "served", "550 Administrative prohibition\r\n", ">QUIT\r\n"],
  ["smtp://h", "alive", "SSH-2.0-OpenSSH_9.2p1\r\n"],
  ["smtp://h", "alive"],
  ["ftp://h", "served", "220 (vsFTPd 3.0.3)\r\n", ">QUIT\r\n", "221 Goodbye.\r\n"],
  ["ftp://h", "alive", "120 Service ready in 1 minute\r\n"],
  ["ftp://h", "alive", "500 OOPS: cannot read config file\r\n"],
  ["imap://h", "served", "* OK [CAPABILITY IMAP4rev1] Dovecot ready.\r\n", ">a LOGOUT\r\n"],
  ["imap://h", "alive", "* OK Waiting for authentication process to respond..\r\n"],
  ["imap://h", "alive", "* BYE Too many connections\r\n"],
  ["pop3://h", "served", "+OK Dovecot ready.\r\n", ">QUIT\r\n", "+OK Logging out\r\n"],
  ["ldap://h", "served", BIND, bound("\0"), UNBIND],
  ["ldap://h", "served", BIND, bound("\x30"), UNBIND],
  ["ldap://h", "alive", BIND, bound("\x33")],
  ["redis://h", "served", ">PING\r\n", "+PONG\r\n", ">QUIT\r\n"],
  ["redis://h", "served", ">PING\r\n", "-NOAUTH Authentication required.\r\n", ">QUIT\r\n"],
  ["redis://h", "alive", ">PING\r\n", "-LOADING Redis is loading the dataset in memory\r\n"],
  ["postgres://h", "served", ">\0\0\0\x08\x04\xd2\x16\x30", "N", ">"],
  ["postgresql://app@h/caf%E9", "served", STARTUP, "R\0\0\0\x0c\0\0\0\x05salt", ">"],
  ["postgresql://app@h/caf%E9", "alive", STARTUP, "E\0\0\0\x13SFATAL\0C57P03\0\0"],
  ["mysql://h", "served", HANDSHAKE, LOGIN, "\x03\0\0\x02\xff\x15\x04"],
  ["mysql://h", "served", HANDSHAKE, LOGIN, "\x04\0\0\x02\xfeab\0", ">\0\0\0\x03"],
  ["mysql://h", "served", "\x10\0\0\0\xff\x6a\x04Host is not allowed"],
  ["mysql://h", "alive", "\x10\0\0\0\xff\x10\x04Too many connections"],
];

Deno.test("each protocol needs an answer from the application, and ends its session", async () => {
  // Breaks when an accepted connection counts as an answer, or a busy server as a hung one.
  for (const [url, expected, ...steps] of DIALOGS) {
    assert.equal(await play(url, steps), expected, `${url} ${JSON.stringify(steps)}`);
  }
});

Deno.test("a server that accepts connections but is frozen fails in every protocol", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const schemes = ["smtp", "smtps", "ftp", "imap", "ldap", "postgresql", "mysql", "redis", "dns"];
  const failures = await Promise.all(
    schemes.map((scheme) =>
      requestEndpoint({ url: `${scheme}://h`, address: "127.0.0.1", ...listener.addr }, undefined, {
        timeout: 200,
      })
    ),
  );
  for (const failure of failures) assert.match(failure!, /no response arrived|does not answer/);
});

Deno.test("a name server must answer from the address that was asked", async () => {
  const server = dgram.createSocket("udp4");
  const questions: string[] = [];
  let [code, lost] = [0, 0];
  server.on("message", (query, { address, port }) => {
    questions.push(query.subarray(12).toString("latin1"));
    const answer = Uint8Array.of(query[0]!, query[1]!, 0x80, code, ...query.subarray(4));
    if (lost-- <= 0) server.send(answer, port, address);
  });
  await new Promise<void>((bound) => server.bind(0, "0.0.0.0", bound));
  const ask = (url: string, address = "127.0.0.1") =>
    requestEndpoint({ url, address, port: server.address().port }, undefined, { timeout: 60_000 });
  const descriptors = () => [...Deno.readDirSync("/proc/self/fd")].length;
  try {
    assert.equal(await ask("dns://h/example.org."), null);
    assert.equal(questions.pop(), "\x07example\x03org\0\0\x06\0\x01");
    // The kernel sends the answer from 127.0.0.1, as it does for Unbound with "interface: 0.0.0.0".
    assert.match((await ask("dns://h", "127.0.0.2"))!, /came from another address/);
    code = 2;
    assert.match((await ask("dns://h/example.org"))!, /SERVFAIL/);
    [code, lost] = [5, 1];
    assert.equal(await ask("dns://h"), null, "a lost datagram is repeated, and a refusal counts");
    // Breaks when BIND's rate limit for version.bind drops the queries, which EDNS version 1 avoids.
    assert.equal(
      questions.pop(),
      "\x07version\x04bind\0\0\x10\0\x03\0\0\x29\x02\0\0\x01\0\0\0\0",
    );
    const before = descriptors();
    for (let round = 0; round < 20; round++) await ask("dns://h");
    assert.ok(descriptors() < before + 10, "each query closes its socket");
  } finally {
    server.close();
  }
});
