/**
 * Three machines in namespaces, each with its own name, address and `home`, and no network between them.
 * ssh starts their sshd itself, on a pipe: nothing listens, and no other host can be reached.
 */
import { shellLine } from "../../src/status/shell_line.ts";
import { basculeExecutable } from "../executable.ts";
import { ran, sh, testWhere } from "../shell.ts";

/** For `init`. */
export const NODES = ["--server=a=192.0.2.1", "--server=b=192.0.2.2", "--witness-node=w=192.0.2.9"];

export class Machines {
  /** Where each sees what is in the folder of its name. A shell would stumble over it. */
  readonly home: string;
  readonly file: string;
  readonly ssh: string;

  constructor(readonly dir: string) {
    this.home = `${dir}/it's $home`;
    this.file = `${this.home}/etc/bascule.toml`;
    this.ssh = `--ssh-config=${dir}/ssh_config`;
  }

  /** A command on one of them. */
  on(name: string, ...command: string[]) {
    return ran(["sh", `${this.dir}/enter`, name, ...command]);
  }

  bascule(name: string, ...args: string[]) {
    return this.on(name, "bascule", ...args, "-c", this.file);
  }

  /** A script outside them, beside their folders `a`, `b` and `w`. A file `b.boot` is run at each login. */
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
        // The witness's name is not known.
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
