/**
 * Tests how systemd handles an agent that dies.
 *
 * @module
 */
import type { Guest } from "./guest.ts";

const FOLDER = "/run/systemd/system/bascule.service.d";

/** Enables the unit's normal automatic restart, or disables it until the next boot. */
export async function supervise(guest: Guest, asShipped: boolean): Promise<void> {
  const change = asShipped
    ? `[ -e ${FOLDER} ] || exit 0; rm -r ${FOLDER}`
    : `[ ! -e ${FOLDER} ] || exit 0; mkdir -p ${FOLDER} && ` +
      `echo '[Service]\nRestart=no' >${FOLDER}/lab.conf`;
  await guest.must(`${change} && systemctl daemon-reload`);
}

/** Kills only the agent's main process with SIGKILL. */
export async function killAgent(guest: Guest): Promise<void> {
  await guest.must("systemctl kill --kill-whom=main --signal=KILL bascule");
}
