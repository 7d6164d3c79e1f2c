/**
 * Runs third-party resource agents and scripts that add an address, each in its own network
 * namespace.
 *
 * Usage, in such a namespace: agent_namespace.ts NAME
 */

import assert from "node:assert/strict";
import type { ResourceConfig } from "../../src/config/types.ts";
import { listAddresses } from "../../src/os/net/netlink.ts";
import { createResource } from "../../src/resource/runner/resource.ts";
import { never, testContext, TIMES } from "./fixtures.ts";
import { testUnless } from "../needs.ts";
import { namespacesMissing } from "../os/namespace.ts";

const COMMON = { ...TIMES, startTimeout: 20_000, stopTimeout: 20_000, monitorInterval: 1_000 };

const RESOURCES: Readonly<Record<string, ResourceConfig>> = {
  "Heartbeat's IPaddr2 script adds and removes its address": {
    kind: "heartbeat",
    id: "heartbeat:IPaddr2::10.9.0.5/24/v0",
    ...COMMON,
    script: "IPaddr2",
    args: ["10.9.0.5/24/v0"],
  },
  "the resource agent IPaddr2 adds and removes its address": {
    kind: "ocf",
    id: "ocf:address",
    ...COMMON,
    provider: "heartbeat",
    agent: "IPaddr2",
    name: "address",
    parameters: { ip: "10.9.0.5", cidr_netmask: "24" },
    checkLevel: 0,
  },
};

/** Registers the test for one of the resources above. It runs only if `files` are installed. */
export function namespaceTest(name: string, files: readonly string[]): void {
  testUnless(namespacesMissing(files), name, async () => {
    const network = "ip link add v0 type veth peer name v1 && ip link set v0 up && " +
      'ip link set v1 up && ip address add 10.9.0.1/24 dev v0 && exec timeout 60 "$@"';
    const self = new URL(import.meta.url).pathname;
    const command = [Deno.execPath(), "run", "-A", "--quiet", self, name];
    const { code, stdout, stderr } = await new Deno.Command("unshare", {
      args: ["--net", "sh", "-c", network, "sh", ...command],
      stdin: "null",
    }).output();
    const said = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
    assert.equal(code, 0, said);
  });
}

async function holdsItsAddress(config: ResourceConfig): Promise<void> {
  const context = testContext();
  const kind = createResource(config, context);
  const isThere = () => listAddresses().some(({ address }) => address === "10.9.0.5");
  try {
    assert.equal((await kind.monitor(never())).state, "stopped");
    await kind.start(never());
    assert.ok(isThere());
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.ok(!isThere());
  } catch (error) {
    throw new Error(context.lines.join("\n"), { cause: error });
  }
}

if (import.meta.main) await holdsItsAddress(RESOURCES[Deno.args[0] ?? ""]!);
