import assert from "node:assert/strict";
import fc from "../property.ts";
import { formatIp, formatMac, ipBytes, parseIpv4, parseIpv6 } from "../../src/base/ip.ts";

Deno.test("addresses are parsed strictly and formatted canonically", () => {
  for (
    const [text, canonical] of [
      ["192.0.2.1", "192.0.2.1"],
      ["::", "::"],
      ["::1", "::1"],
      ["2001:DB8:0:0:0:0:0:1", "2001:db8::1"],
      ["2001:db8:0:1:1:1:1:1", "2001:db8:0:1:1:1:1:1"],
      ["2001:0:0:1:0:0:0:1", "2001:0:0:1::1"],
      ["2001:db8:0:0:1:0:0:1", "2001:db8::1:0:0:1"],
      ["fe80::", "fe80::"],
      ["::ffff:192.0.2.1", "::ffff:c000:201"],
    ] as const
  ) assert.equal(formatIp(ipBytes(text)), canonical);
  for (const bad of ["1.2.3", "1.2.3.256", "01.2.3.4", "1.2.3.4.5", "", " 1.2.3.4"]) {
    assert.equal(parseIpv4(bad), undefined, bad);
  }
  for (
    const bad of [
      ":::",
      "1::2::3",
      "1:2:3:4:5:6:7",
      "1:2:3:4:5:6:7:8:9",
      "12345::",
      "g::",
      "1:2:3:4:5:6:7::8",
      "1.2.3.4::",
      ":1::",
      "",
    ]
  ) assert.equal(parseIpv6(bad), undefined, bad);
  fc.assert(fc.property(fc.uint8Array({ minLength: 16, maxLength: 16 }), (bytes) => {
    assert.deepEqual([...ipBytes(formatIp(bytes))], [...bytes]);
  }));
  assert.equal(formatMac(Uint8Array.fromHex("02005e1000ff")), "02:00:5e:10:00:ff");
});
