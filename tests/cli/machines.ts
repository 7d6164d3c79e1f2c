/**
 * Emulates three machines in namespaces, each with its own host name, address and `home`. There is
 * no network: ssh starts each sshd on a pipe, so nothing listens and no other host is reachable.
 */
import { shellLine } from "../../src/base/quote.ts";
import { basculeExecutable } from "../executable.ts";
import { ran, sh, testWhere } from "../shell.ts";

/** The options of `init` that describe the three machines. */
export const NODES = ["--server=a=192.0.2.1", "--server=b=192.0.2.2", "--witness-node=w=192.0.2.9"];

export class Machines {
  /**
   * The path at which each machine sees its own directory. It contains characters that require
   * shell quoting.
   */
  readonly home: string;
  readonly file: string;
  readonly ssh: string;

  constructor(readonly dir: string) {
    this.home = `${dir}/it's $home`;
    this.file = `${this.home}/etc/bascule.toml`;
    this.ssh = `--ssh-config=${dir}/ssh_config`;
  }

  /** Runs a command on one machine. */
  on(name: string, ...command: string[]) {
    return ran(["sh", `${this.dir}/enter`, name, ...command]);
  }

  bascule(name: string, ...args: string[]) {
    return this.on(name, "bascule", ...args, "-c", this.file);
  }

  /**
   * Runs a script outside the machines, in the parent of their directories `a`, `b` and `w`. A file
   * such as `b.boot` in it is run at each login to that machine.
   */
  sh(script: string): Promise<string> {
    return sh(this.dir, script);
  }
}

export function withMachines(name: string, body: (machines: Machines) => Promise<void>): void {
  testWhere("which cc /usr/sbin/sshd ssh ip script; unshare -mnu true", name, async (dir) => {
    const machines = new Machines(dir);
    const home = shellLine(machines.home);
    const path = `${dir}/bin:/usr/sbin:/usr/bin:/sbin:/bin`;
    const files = {
      enter: `PATH=${path} exec unshare -mnu sh -e ${dir}/boot "$@"`,
      boot:
        `cd ${dir}; hostname $1; mount --bind $1 ${home}; mount -t tmpfs run /run; mkdir /run/sshd
        ip link set lo up; ip address add 192.0.2.$(echo $1 | tr abw 129) dev lo
        if [ -e $1.boot ]; then . ./$1.boot; fi; shift; exec "$@"`,
      sshd_config: `HostKey ${dir}/id\nAuthorizedKeysFile ${dir}/id.pub\nStrictModes no
        SetEnv HOME=${dir} PATH=${path}\nPermitUserRC no`,
      ssh_config: `IdentityFile ${dir}/id\nIdentityAgent none\nUserKnownHostsFile ${dir}/known
        KexAlgorithms ecdh-sha2-nistp256\n` +
        // The witness is reachable only by its address, not by its name.
        [["a", "a"], ["b", "b"], ["192.0.2.9", "w"]].map(([host, name]) =>
          `Host ${host}\nProxyCommand sh ${dir}/enter ${name} /usr/sbin/sshd -ieq -f ${dir}/sshd_config\n`
        ).join("") + "Host *\nProxyCommand false",
      ".bashrc": "printf Welcome$$; trap 'printf Goodbye$$' EXIT",
    };
    for (const [name, text] of Object.entries(files)) {
      await Deno.writeTextFile(`${dir}/${name}`, `${text}\n`);
    }
    await machines.sh(`mkdir a b w bin ${home}; ln -s ${shellLine(await basculeExecutable())} bin/
      ssh-keygen -qt ed25519 -N '' -f id; echo "* $(cat id.pub)" >known`);
    await body(machines);
  });
}
