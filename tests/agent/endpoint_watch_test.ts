import assert from "node:assert/strict";
import { EndpointWatch } from "../../src/agent/endpoints/endpoint_watch.ts";
import type { Config } from "../../src/config/types.ts";
import { makeConfig } from "../cluster/configs.ts";
import { started } from "../cluster/operator.ts";
import { eventually } from "../resource/fixtures.ts";

Deno.test("an endpoint that a push removes is no longer reported or stored", async () => {
  const dir = await Deno.makeTempDir();
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr;
  const endpoint = { url: `tcp://127.0.0.1:${port}`, address: "127.0.0.1", port };
  const base = makeConfig({ volume: false, groups: ["mail"] });
  const watching = (...names: string[]): Config => ({
    ...base,
    paths: { state: dir, runtime: dir },
    groups: base.groups.map((group) => names.includes(group.name) ? { ...group, endpoint } : group),
  });
  let reported = "";
  const watch = new EndpointWatch(started(watching("web", "mail")).node("b").state!, {
    event: (event) => reported = event.type === "endpoints" ? Object.keys(event.groups).join() : "",
    note: () => {},
  });
  try {
    await eventually("both endpoints are reported", () => reported === "web,mail");
    watch.follow(watching("mail"));
    await eventually("one endpoint is reported", () => reported === "mail");
    await watch.close();
    const stored = [...Deno.readDirSync(dir)].map(({ name }) =>
      Deno.readTextFileSync(`${dir}/${name}`)
    );
    assert.deepEqual(stored.join().match(/"(web|mail)"/g), ['"mail"']);
  } finally {
    await watch.close();
    await Deno.remove(dir, { recursive: true });
  }
});
