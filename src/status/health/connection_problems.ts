/** The problems of a node that cannot tell TCP clients of the move of a virtual IP address. */
import type { Problem } from "../health_types.ts";
import type { ConnectionFailure } from "../types.ts";
import { apply, manual, problem, remedy } from "./problem.ts";
import type { Survey } from "./survey.ts";

const HANG = "After a failover, clients that wait for a reply may hang until they time out";

type Texts = readonly [summary: string, consequence: string, repair: string];

const TEXTS: Readonly<Record<string, Texts>> = {
  list: [
    "cannot list all connections to its virtual IP addresses",
    HANG,
    "Load the kernel modules tcp_diag and nf_conntrack_netlink, or reduce the number of connections",
  ],
  copy: [
    "cannot copy its list of client connections to another node",
    HANG,
    "Check that the firewalls and the MTU of the heartbeat links pass all UDP packets of the agents",
  ],
  reset: [
    "could not reset the connections to a virtual IP address",
    "In a switchover, a service may wait for its clients until its stop times out",
    "Boot a kernel that was built with CONFIG_INET_DIAG_DESTROY",
  ],
  notify: [
    "could not notify the clients of the previous active node",
    HANG,
    "Allow outgoing packets from the virtual IP addresses in every connection state, and give " +
    "the agent the capability CAP_NET_RAW. If the reason is strict connection tracking, set " +
    "net.netfilter.nf_conntrack_tcp_loose = 1",
  ],
} satisfies Record<ConnectionFailure["step"], Texts>;

/** A later release may report further steps. */
const UNKNOWN: Texts = ["cannot handle client connections", HANG, 'See "bascule status"'];

/** Returns one problem for each step that fails on a node. */
export function connectionProblems(survey: Survey): Problem[] {
  return survey.reports("connections-unhandled").map(({ node, name, detail }) => {
    const [summary, consequence, repair] = TEXTS[name] ?? UNKNOWN;
    return problem("connections-unhandled", "node", node, {
      at: name,
      summary: `${node} ${summary}`,
      details: [detail],
      consequence,
      // The next active node still notifies the clients.
      ...(name === "reset" && { severity: "info" }),
      remedies: [
        remedy("Remove the cause", manual(node, repair)),
        remedy(
          "If clients need not be notified, turn the feature off",
          manual(node, "Set reset_connections = false in [cluster]"),
          apply(node),
        ),
      ],
    });
  });
}
