/** An ssh server for backups. ssh starts its sshd on a pipe, so nothing listens on a network. */
import type { Cluster } from "./cluster.ts";
import { must } from "./network.ts";

/** The line that lets a backup create a repository without a key. */
export const NO_KEY = 'key_file = "none"';

/** Returns a table of the configuration. The receiver runs after the shell commands in the file `fault`. */
export async function prepareSsh(
  { network: { directory: dir }, alpha }: Cluster,
  family: "backup" | "offsite",
): Promise<string[]> {
  await must(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", `${dir}/id`]);
  const files = {
    fault: "",
    receive:
      `printf Welcome; . ${dir}/fault; exec ${alpha.executable} ${family} receive ${dir}/vault`,
    sshd:
      `mount -t tmpfs run /run; mkdir /run/sshd; exec /usr/sbin/sshd -ieq -f ${dir}/sshd_config`,
    sshd_config: `HostKey ${dir}/id\nAuthorizedKeysFile ${dir}/id.pub\nStrictModes no
      PermitUserRC no\nSetEnv HOME=${dir}\nForceCommand sh ${dir}/receive`,
    ssh_config: `IdentityFile ${dir}/id\nIdentityAgent none\nUserKnownHostsFile ${dir}/known
      KexAlgorithms ecdh-sha2-nistp256\nProxyCommand unshare -m sh -e ${dir}/sshd`,
    known: `vault ${await Deno.readTextFile(`${dir}/id.pub`)}`,
  };
  for (const [name, text] of Object.entries(files)) {
    await Deno.writeTextFile(`${dir}/${name}`, `${text}\n`);
  }
  await Deno.mkdir(`${dir}/vault`);
  return [
    `[volumes.data.${family}]`,
    'to = "ssh://root@vault/ignored"',
    `ssh_config = "${dir}/ssh_config"`,
  ];
}
