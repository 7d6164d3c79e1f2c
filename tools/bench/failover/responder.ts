/**
 * The service that fails over. It answers each datagram with its own name. It starts within
 * milliseconds, so the benchmark measures the cluster and not the service. It is written in Perl,
 * which is part of Debian's base system.
 */

/** Port of the service. */
export const SERVICE_PORT = 7777;

/** The system call number of sched_setscheduler(2). */
const SET_SCHEDULER = Deno.build.arch === "x86_64" ? 144 : 119;

/**
 * The script uses numeric Linux constants, because loading Perl modules would dominate its start
 * time. Like the client, it requests SCHED_FIFO so that load on the machine does not look like an
 * outage.
 */
const PROGRAM = `
my $priority = pack('i', 50);
syscall(${SET_SCHEDULER}, 0, 1, $priority);
my ($name, $address, $port) = @ARGV;
$name = $ENV{BASCULE_NODE} if $name eq '';
socket(my $socket, 2, 2, 0) or die "socket: $!";
setsockopt($socket, 0, 15, 1) or die "IP_FREEBIND: $!";
bind($socket, pack('S n C4 x8', 2, $port, split /\\./, $address)) or die "bind: $!";
while (1) {
  my $from = recv($socket, my $asked, 64, 0) or next;
  send($socket, $name, 0, $from);
}`;

/**
 * Returns the service's command line. It can bind the address before the node has it. An empty name
 * selects $BASCULE_NODE.
 */
export function responder(name: string, address: string): string[] {
  return ["perl", "-e", PROGRAM, name, address, `${SERVICE_PORT}`];
}
