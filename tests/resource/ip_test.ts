import assert from "node:assert/strict";
import { namespacesMissing } from "../os/namespace.ts";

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

/** One scenario of a script in a namespace of its own; needs root. */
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

scenario("start, renew, stop");
scenario("the machine's own address stays when the service's goes, and is the first again");
scenario("an address whose agent is dead takes no other along");
scenario("of two service addresses in one network each goes alone");
scenario("an address of the machine's own configuration becomes the cluster's with a start");
scenario("what stands on the loopback stays there");
scenario("the address dies with its agent");
scenario("no renewal without a lease");
scenario("no address before the lease holds");
scenario("suspend and resume");
scenario("announced in both forms, again and again");
scenario("after the interface has got another MAC address, that one is announced");
scenario("IPv6 without a wait, announced by neighbour advertisement");
scenario("an IPv6 router stays one for its neighbours when it takes an address");
scenario("the node's own connections never go out from an IPv6 address that moves");
scenario("every start waits while another machine has the IPv4 address");
scenario("every start waits while another machine has the IPv6 address");
scenario("an address that somebody took away comes back, and it is said");
scenario("the interface: found, named, missing, down, loopback");
scenario("an interface that comes late after a boot is waited for");
scenario("leftovers of an earlier run are swept, the machine's own addresses are not");

for (
  const name of [
    "a route overrides the node's own route, and never removes it",
    "a route is restored only under a lease, and fails without its interface",
    "addresses share a virtual MAC address until the last one stops",
    "a link-local address is independent on each interface",
    "a sweep removes routes and virtual MAC addresses",
    "announcements follow their count and their interval",
    "an address that is lost in a pause of the agent has not failed",
  ]
) scenario(name, "network_scenarios.ts");
