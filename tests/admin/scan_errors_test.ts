/** The errors of a scan of `/proc`. */
import assert from "node:assert/strict";
import { warnUnlessGone } from "../../src/admin/scan_errors.ts";

Deno.test("only an error that does not mean a vanished process or file is reported", async () => {
  const warnings = new Set<string>();
  await Deno.readLink("/proc/self/fd/999999").catch(warnUnlessGone(7, warnings));
  assert.equal(warnings.size, 0);
  await Deno.readLink("/proc/self/maps").catch(warnUnlessGone(7, warnings));
  assert.match([...warnings].join(), /process 7 could not be examined \(Invalid argument\)/);
});
