/** Postpones new TCP connections to an address by dropping their first segment, which clients repeat. */
import { nest } from "./netlink_message.ts";
import {
  be32,
  chain,
  expression,
  OwnedTable,
  segmentsTo,
  TCP_FLAG,
  versionOf,
} from "./nftables.ts";

const NF_DROP = 0;

/**
 * Resolves to the function that removes the rule. Rejects if the kernel has no tables that belong to
 * a process. Local connections pass, because the command that stops a service may need one.
 */
export async function postponeConnections(
  addresses: readonly string[],
): Promise<() => Promise<void>> {
  const { SYN, ACK } = TCP_FLAG;
  const drop = expression("immediate", be32(0), nest([[2, nest([[1, be32(NF_DROP)]])]]));
  const rules = addresses.map((
    address,
  ) => [...versionOf(address), ...segmentsTo(address, SYN | ACK, SYN), drop]);
  const objects = chain("input", 0, rules);
  const table = await OwnedTable.create("drain", "INET", "postpone new connections", objects);
  return () => table.remove();
}
