/**
 * Gives each node of a cluster its own files and its own sshd. ssh starts that sshd on a pipe, so
 * no port is opened.
 */
import { dirname } from "node:path";
import { basculeExecutable } from "../executable.ts";
import { sh } from "../shell.ts";
import type { Cluster } from "./cluster.ts";

/**
 * Gives each node a private directory `etc`, with a copy of the key, at the same path. `ETC` in the
 * configuration is replaced by that path. Returns the `--ssh-config` option.
 */
export async function withOwnFiles(cluster: Cluster): Promise<string> {
  const { directory: dir } = cluster.network;
  const path = `${dirname(await basculeExecutable())}:/usr/sbin:/usr/bin:/sbin:/bin`;
  cluster.reconfigure([cluster.key, "ETC/key"], ["ETC/", `${dir}/etc/`]);
  for (const node of cluster.nodes) {
    await sh(node.directory, "mkdir etc; cp -p ../key etc");
    // `ip netns exec` makes a mount namespace.
    node.enter = [...node.enter, "sh", "-e", `${dir}/enter`, node.name];
  }
  const files = {
    enter: `mount --bind ${dir}/$1/etc ${dir}/etc; shift; exec "$@"`,
    sshd:
      `mount -t tmpfs run /run; mkdir /run/sshd; exec /usr/sbin/sshd -ieq -f ${dir}/sshd_config`,
    sshd_config: `HostKey ${dir}/id\nAuthorizedKeysFile ${dir}/id.pub\nStrictModes no
      SetEnv HOME=${dir} PATH=${path}\nPermitUserRC no`,
    ssh_config: `IdentityFile ${dir}/id\nIdentityAgent none\nUserKnownHostsFile ${dir}/known
      KexAlgorithms ecdh-sha2-nistp256\n` +
      cluster.nodes.map(({ name, enter }) =>
        `Host ${name}\nProxyCommand ${enter.join(" ")} sh -e ${dir}/sshd\n`
      ).join("") + "Host *\nProxyCommand false",
  };
  for (const [name, text] of Object.entries(files)) {
    await Deno.writeTextFile(`${dir}/${name}`, `${text}\n`);
  }
  await sh(dir, `mkdir etc; ssh-keygen -qt ed25519 -N '' -f id; echo "* $(cat id.pub)" >known`);
  return `--ssh-config=${dir}/ssh_config`;
}
