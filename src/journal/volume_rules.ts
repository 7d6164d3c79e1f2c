/** Rules about volumes: replicas, their disks, and those who use them. */
import { type Explanation, news, now, soon } from "./explanation.ts";

/** What a replica is, and how it gets on with the other one. */
export const REPLICA_RULES = {
  "open": news("The replica's disk is open."),
  "promoted": news("The replica is Primary: clients read and write here."),
  "demoted": news("The replica is Secondary again."),
  "demoted-by-force": soon(
    "The replica had to let its clients go at once; what was under way counts as not written.",
    "Lines before this one say why.",
  ),
  "promote-refused": now(
    "The replica cannot be Primary; the line says why.",
    "`bascule volume status` shows what it holds; the other node may have newer data.",
  ),
  "moved-on": news("The Primary goes on in a new epoch; nothing stopped."),
  "record": news("The replica knows which ones are up to date."),
  "connected": news("The replicas are connected."),
  "session-lost": soon(
    "The replicas are not connected any more. They connect again by themselves.",
    "If it comes often, look at the replication network and at the other node's disk.",
  ),
  "link-lost": soon(
    "The connection between the replicas ended, or none came about.",
    "Look at the replication network: cable, firewall (TCP port of `address`), MTU.",
  ),
  "link-path": news("The replicas are connected over this address."),
  "link-width": soon(
    "Long packets do not arrive on the replication network, so short ones are sent.",
    "Give all cards and switches on the way the same MTU.",
  ),
  "link-accept": soon("A connection of the other replica was not taken.", "The line says why."),
  "link-refused": news("A connection that could not prove the cluster's key was refused."),
  "sync-decision": news(
    "It is decided what the other replica is sent: nothing, what changed, or all.",
  ),
  "resync-done": news("The other replica has everything again."),
  "resync-stalled": soon(
    "The resync stood still and begins anew from where it was.",
    "Look at the other node's disk and at the replication network.",
  ),
  "resync-incomplete": now(
    "Some blocks cannot be read here, so the other replica cannot become up to date.",
    "Write these blocks anew (restore the files), or replace this disk after a move.",
  ),
  "split-brain": now(
    "Both replicas were written to apart from each other. Nothing is copied until a person decides.",
    "Look at both, then say `bascule volume discard` on the node whose data are to go.",
  ),
  "unrelated": now(
    "The replicas have nothing in common, or the Primary's disk is an old copy.",
    "Look at both, then say `bascule volume discard` on the node whose data are to go.",
  ),
  "discard": news("An operator gave up the data of this replica for the other one's."),
  "disconnected": news(
    "An operator disconnected the replicas; `bascule volume connect` ends that.",
  ),
  "decline": soon(
    "The replica here lets no Primary connect; the line says why.",
    "Mend what it names.",
  ),
  "declined": soon("The other replica declined; the line says why.", "Mend what it names."),
  "protocol": now(
    "The other node sent something that makes no sense.",
    "Compare the versions of the program on both nodes, and report it.",
  ),
  "verify-begin": news("All blocks of both replicas are compared."),
  "verify-resume": news("A comparison goes on where it had stopped."),
  "verify-end": news("An operator stopped the comparison."),
  "verify-done": soon(
    "The comparison is finished; the line says what was found.",
    "If blocks differ: `bascule volume verify --repair`.",
  ),
  "verify-differs": soon(
    "A block is not the same on both replicas.",
    "`bascule volume verify --repair` copies what differs; then look at both disks and their memory.",
  ),
  "resize": soon(
    "The volume does not grow yet; the line says what it waits for.",
    "Mend what it names.",
  ),
  "grown": news("The replica has grown."),
  "hand-over": soon(
    "A disk failed and the group is to move; or, in a pair, a node stops and leaves its vote to the other.",
    "Replace the disk that the line names.",
  ),
} satisfies Record<string, Explanation>;

/** The disk under a replica. */
export const DISK_RULES = {
  "disk-failed": now(
    "The disk under the replica failed and is not used any more.",
    "Look at the kernel's log. After a replacement: `bascule volume create`.",
  ),
  "detach": now(
    "The disk of the Primary failed: it goes on through the other node's.",
    "Move the group, replace the disk, then `bascule volume create`.",
  ),
  "detached": news("The Primary serves through the other node's disk."),
  "reattach": news("A disk that had failed is tried again."),
  "disk-silent": now(
    "The disk answers nothing, and whoever needs it waits.",
    "Look at the kernel's log, the controller and the cable.",
  ),
  "disk-answers": news("The disk answers again."),
  "disk-full": now(
    "The file system under the replica is full: writes wait.",
    "Make room there; writes go on by themselves.",
  ),
  "disk-room": news("There is room again, and writes go on."),
  "read-error": soon(
    "Blocks cannot be read on this disk; the other replica stands in.",
    "Run `bascule volume verify --repair`, and think of replacing the disk.",
  ),
  "read-repaired": soon(
    "A block that could not be read was written anew from the other replica.",
    "Think of replacing the disk.",
  ),
  "unreadable": now(
    "No replica can read a block: a client got an I/O error.",
    "Restore the file that it belongs to.",
  ),
  "disk-changed": now(
    "Another program has held or written the replica's disk. The replica cannot take over until " +
      "all its blocks have been compared with an up-to-date replica.",
    "Find the cause with `bascule check --host`. If no other replica is up to date, check the " +
      "data and run `bascule volume accept`.",
  ),
  "disk-accepted": news("An operator accepted a disk that was changed outside bascule."),
  "metadata-damage": soon(
    "Parts of the replica's metadata were unreadable; more is copied than needed.",
    "Think of replacing the disk.",
  ),
  "volume-failed": now("The volume cannot be opened; the line says why.", "Mend what it names."),
  "volume-open": news("The volume could be opened after all."),
  "state": soon(
    "The agent cannot note how far the replica is.",
    "Look at the disk under the state directory.",
  ),
  "end-unclean": news(
    "The volume ended without its last note; a little more is compared at the start.",
  ),
} satisfies Record<string, Explanation>;

/** Clients of exports, and the kernel's device. */
export const CLIENT_RULES = {
  "export-listen": now(
    "The export cannot be served; the line says why. It is tried again.",
    "See who has that port or socket.",
  ),
  "export-accept": soon(
    "A client was not taken.",
    "Raise `connections` of the export if there are many.",
  ),
  "export-refused": soon(
    "A client from outside the allowed networks was refused.",
    "Add its network to `allow` if it may write to the volume.",
  ),
  "export-client": news(
    "A client broke the rules of NBD, or hung up in the middle, and was let go.",
  ),
  "export-overdue": now(
    "A request waited for longer than `freeze_limit`: its client got an error.",
    "See why the disk or the lease was away for so long.",
  ),
  "export-freeze-limit": now(
    "I/O was frozen for longer than `freeze_limit`: clients get errors until it thaws.",
    "Bring back a majority of the voters.",
  ),
  "export-left-clients": soon(
    "Clients of the node before could not be told that it is gone; they wait for their own time-out.",
    "Restart clients that hang.",
  ),
  "tls-credentials": now(
    "No client can be served over TLS: certificate or key cannot be used.",
    "`bascule check` names the files and what is wrong.",
  ),
  "tls-handshake": soon(
    "A client could not agree on TLS.",
    "Compare its certificates and versions.",
  ),
  "tls-relay": soon(
    "The thread for TLS broke down and is started anew.",
    "If it comes again, report it.",
  ),
  "device": soon("The kernel's device of the volume could not be set up.", "The line says why."),
  "device-lost": now(
    "Somebody else disconnected the kernel's device.",
    "Leave `nbd-client -d` to the agent; `bascule move` sets it up anew.",
  ),
  "device-open": soon(
    "The kernel's device was disconnected while somebody had it open.",
    "End the programs that the line names before a move.",
  ),
  "device-reconnect": soon(
    "The kernel's device has lost its connection and gets no new one yet.",
    "It is tried again; look at the kernel's log if it stays so.",
  ),
  "device-reconnected": news("The kernel's device has a new connection; nothing was lost."),
  "device-users": news("It could not be found out who uses the kernel's device."),
} satisfies Record<string, Explanation>;
