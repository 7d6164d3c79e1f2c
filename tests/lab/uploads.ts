/**
 * Services that store files without fsync, and their clients. The services have the settings of
 * their packages. The clients run on the host, so they use the same clock as a power cut.
 *
 * @module
 */
import { must, run } from "../e2e/network.ts";
import type { Lab } from "./lab.ts";
import { type Plan, SLOW, VIRTUAL_ADDRESS } from "./plan.ts";

const SITE = `Alias /files /srv/files
<Directory /srv/files>
Require all granted
</Directory>
<Directory /srv/files/dav>
Dav On
</Directory>
`;
const UPLOAD = `<?php
$file = $_FILES["file"];
if (!move_uploaded_file($file["tmp_name"], "/srv/files/php/" . basename($file["name"]))) {
  http_response_code(500);
}
`;
/** The new name does not exist, because ext4 writes the data of a file that replaces another one. */
const RENAME = `read -r name size && cd /srv/files/rename && head -c $size >$name.new &&
mv $name.new $name && echo stored
`;
/** The steps of the packages' installation scripts, and of `a2enmod dav_fs`. */
const SET_UP = `set -e; cd /etc/apache2
for module in mpm_prefork authz_core authz_host alias dir env mime dav dav_fs $(basename mods-available/php*.load .load)
do ln -sr mods-available/$module.* mods-enabled; done
ln -sr sites-available/000-default.conf sites-enabled
for php in /usr/lib/php/?.?; do cp $php/php.ini-production /etc/php/\${php##*/}/apache2/php.ini; done
for link in run:/run lock:/run/lock; do rm -rf /var/\${link%:*}; ln -s \${link#*:} /var/\${link%:*}; done
mkdir -p /var/log/apache2 /var/tmp; chmod 1777 /tmp /var/tmp`;

const GIT_DAEMON = ["/usr/bin/git", "daemon", "--reuseaddr", "--base-path=/srv"]
  .concat(["--export-all", "--enable=receive-pack"]);
const RENAMER = [
  "/usr/bin/socat",
  "TCP-LISTEN:7000,fork,reuseaddr",
  "EXEC:bash /etc/rename,nofork",
];

/** Returns a plan that runs all services. `mount` is the resource that mounts /srv. */
export function uploadsOn(type: "ext4" | "xfs", mount = '"mount:/srv"'): Plan {
  return {
    type,
    sizeMiB: 384,
    memoryMiB: 1024,
    deadtime: 10,
    resources: [
      mount,
      // The process of a push ignores SIGTERM, and waits for a client that has lost the address.
      `{ kind = "process", name = "git", stop_timeout = "10s", ` +
      `command = ${JSON.stringify(GIT_DAEMON)} }`,
      `{ kind = "process", name = "rename", command = ${JSON.stringify(RENAMER)} }`,
      `{ kind = "systemd", unit = "apache2", ${SLOW} }`,
    ],
    files: {
      "/etc/apache2/conf-enabled/files.conf": SITE,
      "/etc/hosts": "127.0.0.1 localhost node1 node2\n",
      "/etc/rename": RENAME,
      "/var/www/html/upload.php": UPLOAD,
    },
    setUp: SET_UP,
    packages: ["dash", "apache2", "libapache2-mod-php", "git"],
    tools: ["curl", "git"],
  };
}

/** The plans with the default mount. */
export const UPLOADS = { ext4: uploadsOn("ext4"), xfs: uploadsOn("xfs") } as const;

const CURL = `curl -fsS -m 30 --noproxy '*'`;
const WEB = `http://${VIRTUAL_ADDRESS}`;
const GIT = "git -c user.name=lab -c user.email=lab@example.org";
/** Each script sends the file `$name`, and succeeds only if the service has acknowledged it. */
const CLIENTS = {
  git: `cd work && cp ../$name . && git add $name && ${GIT} commit -qm $name &&
    timeout 30 git push -q $repository HEAD:refs/heads/main`,
  dav: `${CURL} -T $name ${WEB}/files/dav/$name`,
  php: `${CURL} -F file=@$name ${WEB}/upload.php`,
  rename: `exec 3<>/dev/tcp/${VIRTUAL_ADDRESS}/7000 && echo $name $(stat -c %s $name) >&3 &&
    cat $name >&3 && read -r -t 30 answer <&3 && [ "$answer" = stored ]`,
} as const;

/** The commands of xfs_io, which works on any file system, that fill a file with the letter A. */
const OPEN_WRITES = {
  descriptor: "echo pwrite -S 0x41 0 8k",
  mapping: "echo mmap -w 0 8k; echo mwrite -S 0x41 0 8k",
} as const;

type OpenWrite = keyof typeof OPEN_WRITES;
/** The name of a client. */
export type Client = keyof typeof CLIENTS;
/** All clients. */
export const ALL_CLIENTS = Object.keys(CLIENTS) as Client[];

/** A file or a commit that a service has acknowledged. */
export interface Item {
  /** The client, or the way in which a program on the server has written. */
  readonly kind: Client | OpenWrite;
  readonly name: string;
  /** When the acknowledgement had arrived, on the clock of `performance.now`. */
  readonly at: number;
}

/** The clients of one round, with a git repository of their own. */
export class Uploads implements AsyncDisposable {
  /** Everything that was acknowledged. */
  readonly items: Item[] = [];
  readonly #lab: Lab;
  readonly #enter: readonly string[];
  readonly #directory = Deno.makeTempDirSync({ prefix: "bsc-lab-uploads-" });
  readonly #series = crypto.randomUUID().slice(0, 8);
  readonly #loops: Promise<void>[] = [];
  #isSending = true;
  #count = 0;

  private constructor(lab: Lab, enter: readonly string[]) {
    this.#lab = lab;
    this.#enter = enter;
  }

  /** Creates the folders and the repository, and writes them to the disks. */
  static async begin(lab: Lab): Promise<Uploads> {
    await using stack = new AsyncDisposableStack();
    const uploads = stack.use(new Uploads(lab, await lab.networks[0].host("10.89.0.100/24")));
    await must(uploads.#shell("git init -q work"));
    await (await lab.owner()).must(
      `install -d -o www-data /srv/files/{dav,php,rename,descriptor,mapping} &&
      git init -q --bare -b main /srv/${uploads.#series} && sync -f /srv`,
    );
    await uploads.#waitForServices();
    stack.move();
    return uploads;
  }

  /** Sends one new file, which must be acknowledged. */
  async send(kind: Client): Promise<void> {
    const name = this.#newFile();
    await must(this.#shell(`name=${name}; ${CLIENTS[kind]}`));
    this.items.push({ kind, name, at: performance.now() });
  }

  /** Makes each client send one file after another until {@linkcode stop}, despite any failure. */
  keepSending(clients: readonly Client[]): void {
    this.#isSending = true;
    this.#loops.push(...clients.map(async (kind) => {
      while (this.#isSending) {
        await this.send(kind).catch(() => {});
        await this.#lab.sleep(0.2);
      }
    }));
  }

  /** Waits until each of the clients has had three more acknowledgements. */
  async waitForProgress(clients: readonly Client[]): Promise<void> {
    const { length } = this.items;
    const isServed = (client: Client) =>
      this.items.slice(length).filter(({ kind }) => kind === client).length >= 3;
    await this.#lab.until("the clients are served", () => Promise.resolve(clients.every(isServed)));
  }

  /** Ends the sending, and waits for the requests in progress. */
  async stop(): Promise<void> {
    this.#isSending = false;
    await Promise.all(this.#loops.splice(0));
  }

  /**
   * Overwrites two synced files on the active node, through a descriptor and a mapping that stay
   * open. No file is closed and no name changes.
   */
  async writeWithoutClosing(): Promise<void> {
    const owner = await this.#lab.owner();
    const files = (Object.keys(OPEN_WRITES) as OpenWrite[]).map((kind) => {
      const name = this.#newFile(new Uint8Array(8192).fill(0x41));
      return { kind, name, path: `/srv/files/${kind}/${name}` };
    });
    const paths = files.map(({ path }) => path).join(" ");
    await owner.must(`head -c 8k /dev/zero | tee ${paths} >/dev/null && sync -f /srv`);
    await Promise.all(files.map(async ({ kind, name, path }) => {
      // The pause lets the flush pass that the creation has caused. `read` skips zero bytes.
      await owner.must(`{ sleep 2; ${OPEN_WRITES[kind]}; sleep 600; } 2>&- |
        xfs_io ${path} &>/dev/null &
        for _ in {1..1000}; do read -r -N 8192 <${path} && exit; sleep 0.05; done; exit 1`);
      this.items.push({ kind, name, at: performance.now() });
    }));
  }

  /** Returns the items that the services do not return with their exact bytes. */
  async lost(): Promise<Item[]> {
    await this.#waitForServices();
    const fetches = this.items.filter(({ kind }) => kind !== "git")
      .map(({ kind, name }) => `-o found/${name} ${WEB}/files/${kind}/${name}`);
    // A file that is missing, or a clone that fails, shows in the comparison.
    const whole = await must(
      this.#shell(`rm -rf found; git clone -q $repository found; mkdir -p found
      ${CURL} ${fetches.join(" ")}
      for name in ${this.#series}-*; do ! cmp -s $name found/$name || echo $name; done`),
      600_000,
    );
    const names = new Set(whole.split("\n"));
    return this.items.filter(({ name }) => !names.has(name));
  }

  /** Returns the errors of `git fsck` on the active node, or an empty string if there are none. */
  async repositoryErrors(): Promise<string> {
    const check = `git -C /srv/${this.#series} fsck --full --no-dangling`;
    const { code, stdout, stderr } = await (await this.#lab.owner()).run(check);
    return code === 0 ? "" : `git fsck: exit code ${code}: ${stdout}${stderr}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    await Deno.remove(this.#directory, { recursive: true });
  }

  #waitForServices(): Promise<void> {
    const probe = [80, 7000, 9418].map((port) => `: <>/dev/tcp/${VIRTUAL_ADDRESS}/${port}`);
    const command = ["timeout", "10", ...this.#shell(probe.join(" && "))];
    return this.#lab.until("the services listen", async () => (await run(command)).code === 0);
  }

  #newFile(bytes = crypto.getRandomValues(new Uint8Array(20_000))): string {
    const name = `${this.#series}-${++this.#count}`;
    Deno.writeFileSync(`${this.#directory}/${name}`, bytes);
    return name;
  }

  /** The clients ignore the settings of the user who runs the lab. */
  #shell(script: string): string[] {
    const environment = [`PATH=${Deno.env.get("PATH")}`, "GIT_CONFIG_NOSYSTEM=1"]
      .concat(`repository=git://${VIRTUAL_ADDRESS}/${this.#series}`);
    const env = ["env", "-i", "--chdir", this.#directory, ...environment];
    return [...this.#enter, ...env, "bash", "-c", script];
  }
}
