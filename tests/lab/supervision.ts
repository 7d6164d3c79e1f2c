/**
 * Tests how systemd handles an agent that dies.
 *
 * @module
 */
import type { Guest } from "./guest.ts";

const FOLDER = "/run/systemd/system/bascule.service.d";

/** As the unit says; or, until the next boot, nothing at all. */
export async function supervise(guest: Guest, asShipped: boolean): Promise<void> {
  const change = asShipped
    ? `[ -e ${FOLDER} ] || exit 0; rm -r ${FOLDER}`
    : `[ ! -e ${FOLDER} ] || exit 0; mkdir -p ${FOLDER} && ` +
      `echo '[Service]\nRestart=no' >${FOLDER}/lab.conf`;
  await guest.must(`${change} && systemctl daemon-reload`);
}

/** Ends the agent, and nothing else, with SIGKILL. */
export async function killAgent(guest: Guest): Promise<void> {
  await guest.must("systemctl kill --kill-whom=main --signal=KILL bascule");
}
