/** The example of docs/services/groups.md: two groups, one on each server. */
import { blocksOf } from "../../docs/pages.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, run } from "../network.ts";
import type { Node } from "../node.ts";

const PORTS = { nginx: 80, dovecot: 143 };
const SERVER = "Deno.serve({ port: +Deno.args[0] }, () => new Response(process.env.BASCULE_NODE))";

/**
 * The manual's groups. Namespaces have no devices or units, so those are replaced by servers that
 * answer with their node's name.
 */
function groupsOfManual(): string {
  const { text } = blocksOf("docs/services/groups.md").find(({ text }) =>
    text.includes("[groups.mail]")
  )!;
  return text.slice(text.indexOf("[groups.")).replaceAll("node1", "alpha").replaceAll(
    "node2",
    "beta",
  )
    .replaceAll("192.0.2.", "10.88.0.")
    .replace(/"mount:\S+ "systemd:(\w+)"/g, (_, name: keyof typeof PORTS) => {
      const command = [Deno.execPath(), "eval", "--no-config", SERVER, `${PORTS[name]}`];
      return `{ kind = "process", name = "${name}", command = ${JSON.stringify(command)} }`;
    });
}

async function clientSees(cluster: Cluster, web: Node, mail: Node): Promise<void> {
  const client = ["ip", "netns", "exec", cluster.network.namespace("client"), "timeout", "1"];
  const ask = String.raw`exec 3<>/dev/tcp/$0 && printf 'GET / HTTP/1.0\r\n\r\n' >&3 && cat <&3`;
  for (const [at, { name }] of [["10.88.0.3/80", web], ["10.88.0.4/143", mail]] as const) {
    const answer = () => run([...client, "bash", "-c", ask, at]);
    await cluster.until(
      `${name} answers at ${at}`,
      async () => (await answer()).stdout.endsWith(name),
    );
  }
}

e2eTest(
  "active/active: each server runs one group, the survivor runs both, and the group fails back",
  [],
  () =>
    withCluster({ sizeMiB: 8, second: "mail" }, async (cluster) => {
      const { alpha, beta, configuration } = cluster;
      const [groups] = /\[groups\.web\][^]*/.exec(Deno.readTextFileSync(configuration))!;
      cluster.reconfigure([groups, groupsOfManual()]);
      await cluster.start();
      await clientSees(cluster, alpha, beta);
      await alpha.powerCut();
      await clientSees(cluster, beta, beta);
      await alpha.powerOn();
      await clientSees(cluster, alpha, beta);
    }),
);
