/** The units that every machine has: the agent and sshd. */
import { shellLine } from "../../../src/base/quote.ts";
import type { Machine } from "../machine.ts";
import { OUTER_PROC, PROJECT } from "./host.ts";

const UNITS = "/etc/systemd/system";

/** Installs the agent's real unit. The test takes over its restarts, so that it notices crashes. */
export function installAgent({ host, node, directory }: Machine): void {
  const command = shellLine(...node.command("run").slice(node.enter.length));
  host.write(
    `${UNITS}/bascule.service`,
    Deno.readTextFileSync(`${PROJECT}/config/bascule.service`),
  );
  host.write(
    "/usr/local/lib/record-pid",
    `read -r pid _ <${OUTER_PROC}/self/stat; echo $pid >${directory}/pid; exec "$@"`,
  );
  host.write(
    `${UNITS}/bascule.service.d/soak.conf`,
    `[Service]
    ExecStart=
    ExecStart=/bin/sh /usr/local/lib/record-pid ${command}
    StandardOutput=append:${directory}/agent.log
    Environment=BASCULE_INSPECTION_INTERVAL=500h BASCULE_CHECK_INVARIANTS=1
    Restart=no
    WatchdogSec=0`,
  );
}

/** Makes sshd listen on a Unix socket, and returns the lines of ssh_config that lead there. */
export function installSshd({ host, name, directory }: Machine, configuration: string): string {
  const socket = `${directory}/ssh.sock`;
  host.write(`${UNITS}/ssh.socket`, `[Socket]\nListenStream=${socket}\nAccept=yes`);
  host.write(
    `${UNITS}/ssh@.service`,
    `[Service]
    ExecStart=-/usr/sbin/sshd -iq -f ${configuration}
    StandardInput=socket
    StandardError=null
    KillMode=process`,
  );
  return `Host ${name}\nProxyCommand /usr/bin/python3 -SE ${import.meta.dirname}/relay.py ${socket}\n`;
}
