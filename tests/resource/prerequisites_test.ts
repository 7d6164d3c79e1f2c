/** What a standby is said to lack. */
import assert from "node:assert/strict";
import { lackOf } from "../../src/resource/host/prerequisites.ts";
import { configOf, edited } from "../config/sample.ts";

function lack(...resources: string[]): Promise<string | null> {
  const { groups } = configOf(edited(
    ['"ip:192.0.2.3/24"', resources.join(", ")],
    ['size = "20GiB"', 'size = "20GiB"\ndevice = "/dev/nbd0"'],
    ['  "volume:logs",\n', ""],
  ));
  return lackOf(groups[0]!.resources, "a");
}

const APP = '{ kind = "process", name = "app", command = ["/srv/none/app"] }';

Deno.test("a program or a user that is not there is lacking", async () => {
  assert.match(await lack(APP) ?? "", /^process:app: cannot find the executable \/srv\/none\/app/);
  const asNobody = '{ kind = "process", name = "app", command = ["/bin/true"], user = "no-such" }';
  assert.match(await lack(asNobody) ?? "", /user no-such does not exist/);
});

Deno.test("a program that a mount or a script before it may bring is not", async () => {
  // Breaks when each standby warns of what lies on the volume.
  const script = '{ kind = "command", name = "fs", start = ["/bin/true"], stop = ["/bin/true"] }';
  for (const before of ['"mount:/srv/none"', script]) assert.equal(await lack(before, APP), null);
});
