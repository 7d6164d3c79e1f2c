/** Real containers that their configured name no longer finds, although they are running. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { ComposeResource, ContainerResource } from "../../../src/config/types.ts";
import { ComposeKind } from "../../../src/resource/compose/compose.ts";
import { ContainerKind } from "../../../src/resource/kinds/container.ts";
import { must } from "../../e2e/network.ts";
import { lives, never, testContext } from "../fixtures.ts";
import { until } from "./stack.ts";

/** The scenarios, by their names. */
export const lostContainers = (config: ComposeResource, folder: string) => ({
  "a stop ends a renamed container, and the one that has taken its name": () =>
    assertRenamedStops({ ...config, kind: "container", id: "container:one", name: "one" }, folder),
  "a stop ends the containers that their engine no longer lists": () =>
    assertUnlistedStop(config, folder),
});

/** Breaks when a container keeps running after a stop or beside a new start, because it has lost its name. */
async function assertRenamedStops(config: ContainerResource, folder: string): Promise<void> {
  const engine = (...words: string[]) => must([config.engine!, ...words], 170_000);
  const running = async () => (await engine("ps", "--format", "{{.Names}}")).match(/\S+/g) ?? [];
  const newKind = () => new ContainerKind(config, testContext({ runtimeDir: folder }));
  const script = "trap ': >/shared/saved; exit' TERM; : >/shared/up; sleep 600 & wait";
  const options = ["--name", "one", "--network", "none", "-v", `${folder}:/shared`];
  const create = () => engine("create", ...options, "localhost/shop:1", "sh", "-c", script);
  let renamed = 0;
  const startAndRename = async () => {
    await create();
    const kind = newKind();
    await kind.start(never());
    await until("the container is ready", () => existsSync(`${folder}/up`));
    Deno.removeSync(`${folder}/up`);
    await engine("rename", "one", `former${renamed++}`);
    return kind;
  };

  for (const isRestarted of [false, true]) {
    const starter = await startAndRename();
    const kind = isRestarted ? newKind() : starter;
    assert.equal((await kind.leftover(never())).state, "running");
    await kind.stop(never(), false);
    assert.deepEqual(await running(), []);
    Deno.removeSync(`${folder}/saved`);
  }

  for (const forced of [false, true]) {
    const kind = await startAndRename();
    await create();
    await engine("start", "one");
    await until("the new container is ready", () => existsSync(`${folder}/up`));
    Deno.removeSync(`${folder}/up`);
    assert.match((await kind.monitor(never())).caveat!.doubt!, /former container one is still/);
    await kind.stop(never(), forced);
    assert.deepEqual(await running(), []);
    await engine("rm", "one");
  }

  await startAndRename();
  await create();
  const adopter = newKind();
  await adopter.start(never());
  assert.deepEqual(await running(), ["one"]);
  await adopter.stop(never(), true);
}

/** Breaks when a health check forgets the processes of a project whose engine has lost its data. */
async function assertUnlistedStop(config: ComposeResource, folder: string): Promise<void> {
  const engine = `${folder}/${config.engine}`;
  const script = `#!/bin/sh\n[ $1 = ps -a -e ${folder}/lost ] || exec ${config.engine} "$@"`;
  Deno.writeTextFileSync(engine, script, { mode: 0o755 });
  const kind = new ComposeKind({ ...config, engine }, testContext({ runtimeDir: folder }));
  await kind.start(never());
  const pids = kind.processes().map(({ pid }) => pid);
  Deno.writeTextFileSync(`${folder}/lost`, "");
  assert.equal((await kind.monitor(never())).state, "failed");
  await assert.rejects(kind.stop(never(), false), /is still running/);
  await kind.stop(never(), true);
  assert.ok(pids.length > 0 && !pids.some(lives));
}
