/** The search for unreplicated data, with a script in the place of the engine. */
import assert from "node:assert/strict";
import type { ComposeResource, ResourceConfig } from "../../../src/config/types.ts";
import { localDataOfProject } from "../../../src/resource/compose/local_data.ts";
import { projectOf } from "../../../src/resource/compose/project.ts";
import { parseYaml } from "../../../src/resource/compose/yaml.ts";
import { findingsOf } from "../checks.ts";
import { textOf } from "../../../tools/source_tree.ts";
import { never, TIMES, withDirectory } from "../fixtures.ts";

const BEFORE = [{ kind: "mount", path: "/srv/shop" } as ResourceConfig];
const bound = (device: string) => ({ driver_opts: { type: "none", o: "bind", device } });
const OBJECTS = {
  "image.declares": { Config: { Volumes: { "/data/": {}, "/tmp": {} } } },
  "volume.shop_old": { Driver: "local", Options: null, Mountpoint: "/opt/engine/shop_old" },
  "volume.remote": { Driver: "local", Options: { type: "nfs", device: ":/export" } },
  "container.shop": {
    Config: { Labels: { "bascule.local": "/cache" } },
    Mounts: [
      { Type: "bind", Source: "/srv/shop/a", Destination: "/a", RW: true },
      { Type: "bind", Source: "/opt/b", Destination: "/b", RW: true },
      { Type: "bind", Source: "/opt/c", Destination: "/c", RW: false },
      { Type: "volume", Name: "0".repeat(64), Destination: "/d", RW: true },
      { Type: "volume", Name: "shop_old", Destination: "/cache", RW: true },
    ],
  },
};

function resourceIn(dir: string): ComposeResource {
  for (const [name, object] of Object.entries(OBJECTS)) {
    Deno.writeTextFileSync(`${dir}/${name}`, `${JSON.stringify([object])}\n`);
  }
  const script = `#!/bin/sh\ncase "$3 $4" in *broken) exit 1 ;;
    "-- "*) cat "${dir}/$1.$4" || { echo "No such $1" >&2; exit 1; } ;;
    *) echo 0123456789abcdef created 0 0 restart=no health= ;; esac`;
  Deno.writeTextFileSync(`${dir}/engine`, script, { mode: 0o755 });
  const files = ["/opt/shop/compose.yaml"];
  return { ...TIMES, kind: "compose", id: "shop", name: "shop", files, engine: `${dir}/engine` };
}

const placesIn = (findings: readonly string[]) =>
  findings.map((text) => text.split(" is not replicated")[0]).join();

withDirectory("only writable data outside the group's mounts is reported", async (dir) => {
  const config = resourceIn(dir);
  const found = (model: unknown) =>
    localDataOfProject(config, projectOf("shop", model, "docker"), BEFORE, never());
  Deno.symlinkSync("/srv/shop", `${dir}/link`);
  const volumes = {
    plain: null,
    cache: { labels: ["bascule.local=true"] },
    inside: bound("/srv/shop/db"),
    outside: bound("/opt/db"),
    old: bound("/srv/shop/db"),
    remote: { external: true },
  };
  const cases: [object, string][] = [
    [{ volumes: ["./db:/a", "/srv/shop2:/b:z"] }, "/opt/shop/db,/srv/shop2"],
    [{ volumes: ["/srv/shop/db:/a", `${dir}/link/db:/b`, "./db:/c:z,ro"] }, ""],
    [{ volumes: [{ type: "bind", source: "/opt", target: "/a", read_only: true }] }, ""],
    [{ volumes: ["/var/run/app.sock:/a", "/etc/localtime:/b"] }, ""],
    [{ volumes: ["plain:/a", "/b"] }, "the named volume shop_plain,an anonymous volume"],
    [{ volumes: ["cache:/a", "inside:/b", "remote:/c"] }, ""],
    [{ volumes: ["outside:/a"] }, "the named volume shop_outside"],
    [{ volumes: ["old:/a"] }, "the named volume shop_old"],
    [{ image: "declares", volumes: ["/srv/shop:/other"] }, "an anonymous volume"],
    [{ image: "declares", volumes: ["/srv/shop:/data"] }, ""],
    [{ image: "declares", tmpfs: "/data:size=1m" }, ""],
    [{ image: "declares", volumes_from: ["service:other:rw"] }, ""],
    [{ image: "declares", labels: { "bascule.local": true } }, ""],
    [{ volumes: ["/a", "/b", "/opt:/c"], labels: ["bascule.local=/a, /b/"] }, "/opt"],
  ];
  for (const [db, expected] of cases) {
    const services = { db, other: { volumes: ["/srv/shop:/data"] } };
    assert.equal(placesIn(await found({ services, volumes })), expected, JSON.stringify(db));
  }
  await assert.rejects(found({ services: { db: { image: "broken" } } }), /cannot check whether/);
  const guide = /```yaml\n([^`]*)/.exec(textOf("docs/guides/compose.md"))![1]!;
  assert.deepEqual(await found(parseYaml(guide)), []);
});

withDirectory("a container's local data is reported if its group can move", async (dir) => {
  const container = { ...resourceIn(dir), kind: "container" } as const;
  const on = async (...candidates: string[]) => {
    const config = { groups: [{ candidates, resources: [container] }] };
    return placesIn(await findingsOf(container, BEFORE, "a", config as never));
  };
  assert.deepEqual([await on("a", "b"), await on("a")], ["/opt/b,an anonymous volume", ""]);
});
