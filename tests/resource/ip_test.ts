import assert from "node:assert/strict";
import { namespacesMissing } from "../os/namespace.ts";
import { confirmationFor } from "../../src/resource/kinds/address_probe.ts";

let namespaces = 0;

async function run(...command: string[]): Promise<string> {
  const [program = "", ...args] = command;
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), 30_000);
  const { code, stdout, stderr } = await new Deno.Command(program, {
    args,
    stdin: "null",
    signal: limit.signal,
  }).output().finally(() => clearTimeout(timer));
  const said = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  assert.equal(code, 0, `${command.join(" ")}: ${said}`);
  return said;
}

/**
 * Registers a test that runs one scenario from `file` in its own network namespace. It requires
 * root.
 */
function scenario(name: string, file = "ip_scenarios.ts"): void {
  const reason = namespacesMissing();
  Deno.test({
    name: reason === undefined ? name : `not run here (${reason}): ${name}`,
    ignore: reason !== undefined,
    async fn() {
      const namespace = `bascule-ip-${Deno.pid}-${++namespaces}`;
      await run("ip", "netns", "add", namespace);
      try {
        for (
          const line of [
            "link set lo up",
            "link add v0 type veth peer name v1",
            "link add down0 type veth peer name down1",
            "link set v0 up",
            "link set v1 up",
            "address add 10.9.0.1/24 dev v0",
            "address add fd00:9::1/64 dev v0 nodad",
          ]
        ) await run("ip", "-n", namespace, ...line.split(" "));
        const script = new URL(file, import.meta.url).pathname;
        await run(
          "ip",
          "netns",
          "exec",
          namespace,
          Deno.execPath(),
          "run",
          "-A",
          "--quiet",
          script,
          name,
        );
      } finally {
        await run("ip", "netns", "del", namespace);
      }
    },
  });
}

scenario("an address is added by a start, renewed while it runs, and removed by a stop");
scenario("the machine's own address survives a virtual IP address, and becomes primary again");
scenario("the expiry of a virtual IP address removes no other address");
scenario("stopping one of two virtual IP addresses in a subnet keeps the other");
scenario("a start puts a statically configured address under the cluster's control");
scenario("existing addresses on the loopback interface are never removed");
scenario("an address expires after its agent is killed");
scenario("an address is neither renewed nor announced without a lease");
scenario("an address is not added until the lease is valid");
scenario("a health check waits for an address that cannot be added for a moment");
scenario("a suspension removes an address, and resuming adds and announces it again");
scenario("an IPv4 address is announced six times, by ARP request and ARP reply");
scenario("an address is announced again when its interface's MAC address changes");
scenario("an IPv6 address is usable immediately, and announced by a neighbour advertisement");
scenario("the neighbour advertisements of an IPv6 router have the router flag");
scenario("outgoing connections prefer the node's own IPv6 address to a virtual one");
scenario("every start waits while another machine has the IPv4 address");
scenario("every start waits while another machine has the IPv6 address");
scenario("a manually removed address is added again, with a warning");
scenario("a health check fails only if the address keeps disappearing", "repeated_removal.ts");
scenario("an interface is chosen by subnet or name, and must exist and be up");
scenario("a start shortly after a boot waits for its interface to appear");
scenario("the cleanup removes a previous agent's addresses, but not the machine's own");

for (
  const name of [
    "a route overrides the node's own route, and never removes it",
    "the routes of two groups are deleted separately, and the node's own routes stay",
    "a route makes an address the source, also after each removal of that address",
    "a stop removes a route whose interface name now means another interface",
    "a stop removes an address from the interface that has replaced its own",
    "a route is restored only under a lease, and fails without its interface",
    "a route does not fail while its source address is being restored",
    "in a container, an address has a lifetime that ends before its lease",
    "addresses share a virtual MAC address until the last one stops",
    "the parent gets its ARP settings back with its last virtual MAC address",
    "a stop does not wait for the deletion of a virtual MAC address, but the next start does",
    "a link-local address is independent on each interface",
    "a sweep removes routes and virtual MAC addresses",
    "announcements follow their count and their interval",
    "an address that is lost in a pause of the agent has not failed",
  ]
) scenario(name, "network_scenarios.ts");

scenario("a prepared switchover detects a remaining holder of the IPv4 address");
scenario("a prepared switchover detects a remaining holder of the IPv6 address");
scenario("two holders with the same MAC address are not taken for one");

Deno.test("the probe after a release is shortened only if one machine had answered quickly", () => {
  const waits = [[], [0.5], [20], [0.5, 0.5]].map((times) => confirmationFor(times).timeoutMs);
  assert.deepEqual(waits, [30, 1.5, 30, 30]);
});
