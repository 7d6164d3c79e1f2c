/** Determines whether a process waits for clients on the network. */
import { listeningSockets, socketsOf } from "../../os/net/listeners.ts";

/** Whether the process listens on a TCP port, or receives on a UDP port that it has chosen. */
export async function isServer(pid: number): Promise<boolean> {
  const sockets = await socketsOf(pid);
  if (sockets.length === 0) return false;
  const listening = await listeningSockets(["tcp", "udp"], pid);
  return sockets.some((inode) => listening.has(inode));
}
