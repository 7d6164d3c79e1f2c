/** The commands that a new administrator tries on a machine without a cluster. */
import assert from "node:assert/strict";
import { testUnless, whyNot } from "../needs.ts";

const MAIN = new URL("../../main.ts", import.meta.url).pathname;
/** Hides the configuration of a cluster that is installed on the test machine. */
const WITHOUT_CLUSTER = '[ ! -d /etc/bascule ] || mount -t tmpfs empty /etc/bascule; exec "$@"';

testUnless(
  whyNot(["root", "unshare"], ["unshare -m true", "a mount namespace"]),
  "without a configuration, the first commands lead to init and import",
  async () => {
    const bascule = [Deno.execPath(), "run", "-A", "--quiet", MAIN];
    for (const command of ["status", "check", "apply"]) {
      const { code, stderr } = await new Deno.Command("unshare", {
        args: ["-m", "sh", "-ec", WITHOUT_CLUSTER, "sh", ...bascule, command],
        stdin: "null",
      }).output();
      assert.match(new TextDecoder().decode(stderr), /"bascule init".*"bascule import"/, command);
      assert.equal(code, 2);
    }
  },
);
