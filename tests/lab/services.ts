/**
 * Debian's services on installed guests: how each is configured to serve from /srv, and how its own
 * client queries it.
 *
 * @module
 */
import { VIRTUAL_ADDRESS as ADDRESS } from "./plan.ts";

/** Describes a service independently of the kind of resource that starts it. */
export interface Service {
  readonly files?: Readonly<Record<string, string>>;
  /** The shell commands that configure the service on each server. */
  readonly setUp?: string;
  /** A command for the witness that reads the most recently stored token through the service. */
  readonly client: string;
  /**
   * A command for the witness that stores the token `$word`. If absent, the service serves
   * /srv/www/word, which the active node writes.
   */
  readonly writer?: string;
}

const web = (port: number, path = "word") => `curl -fsS -m 20 http://${ADDRESS}:${port}/${path}`;
const PSQL = `/usr/lib/postgresql/*/bin/psql -qAt 'host=${ADDRESS} user=postgres ` +
  "sslmode=require connect_timeout=30'";
const overNfs = (command: string) =>
  `unshare -m sh -c "mount -t nfs4 -o soft,retry=0,noresvport ${ADDRESS}:/ /mnt && ${command}"`;

/** The options of the NFS export, both for /etc/exports and for the resource agent. */
export const NFS_OPTIONS = "rw,sync,insecure,no_root_squash,no_subtree_check";

/**
 * Disables systemd's watchdog, because with this many services an emulated agent stalls beyond its
 * timeout.
 */
export const NO_SYSTEMD_WATCHDOG = {
  "/etc/systemd/system/bascule.service.d/slow.conf": "[Service]\nWatchdogSec=0\n",
};

/** Populates a new volume. It is the start command of a resource that follows the mount. */
export const SEED = `set -e
[ ! -e /srv/www ] || exit 0
[ ! -L /var/lib/postgresql/*/main ] || cp -a /var/lib/postgresql/*/first /srv/db
mkdir /srv/www
sync -f /srv
`;

/** Stores the token `$word` in the files that the active node serves. */
export const WRITER = `echo $word >/srv/www/word
printf '%s\\n' '$TTL 1' '@ SOA @ root 1 1 1 1 1' '@ NS @' '@ A ${ADDRESS}' "@ TXT $word" >/srv/zone
sync -f /srv`;

export const SERVICES = {
  nginx: {
    setUp: "sed -i 's|/var/www/html|/srv/www|' /etc/nginx/sites-available/default",
    client: web(80),
  },
  apache: {
    files: {
      "/etc/apache2/ports.conf": "ServerName lab\nAlias /word /srv/www/word\n" +
        "<Directory /srv/www>\nRequire all granted\n</Directory>\n",
    },
    // The apache resource agent does not follow Include directives.
    setUp: "echo Listen 81 >>/etc/apache2/apache2.conf",
    client: web(81),
  },
  postgres: {
    setUp: `cd /var/lib/postgresql/[0-9]* && mv main first && ln -s /srv/db main
      cd /etc/postgresql/*/main && echo 'host all all 10.89.0.0/24 trust' >>pg_hba.conf
      printf '%s\\n' "listen_addresses='*'" recovery_init_sync_method=syncfs >conf.d/lab.conf`,
    writer: `${PSQL} -c "drop table if exists word; create table word as select '$word'"`,
    client: `${PSQL} -c 'table word'`,
  },
  nfs: {
    files: {
      "/etc/nfs.conf":
        "[general]\npipefs-directory=/run/rpc_pipefs\n[nfsd]\ngrace-time=10\nlease-time=10\n",
    },
    writer: overNfs("echo $word >/mnt/by-nfs"),
    client: overNfs("cat /mnt/by-nfs"),
  },
  rsync: {
    files: { "/etc/rsyncd.conf": "pid file = /run/rsyncd.pid\n[www]\npath = /srv/www\n" },
    client: `rsync -I --timeout 20 rsync://${ADDRESS}/www/word /run/word && cat /run/word`,
  },
  ftp: {
    files: {
      "/etc/vsftpd.conf": "listen=YES\nbackground=YES\nanonymous_enable=YES\nanon_root=/srv/www\n" +
        "secure_chroot_dir=/media\n",
    },
    setUp: "usermod -d /media ftp",
    client: `curl -fsS -m 20 ftp://${ADDRESS}/word`,
  },
  named: {
    files: {
      "/etc/bind/named.conf.options":
        'options { directory "/var/cache/bind"; recursion no; dnssec-validation no; };\n',
      "/etc/bind/named.conf.local": 'zone "lab" { type primary; file "/srv/zone"; };\n',
    },
    client: `host -t TXT lab. ${ADDRESS}`,
  },
  /** BusyBox serves /var/www, which contains a symbolic link to the volume. */
  linked: { client: web(82, "link/word") },
  container: {
    setUp: `tar -c -C /usr/bin busybox | podman import -q - site
      mkdir /srv/www
      podman create --name site --network host --pull never --stop-signal KILL -v /srv/www:/www \\
        site /busybox httpd -f -p 83 -h /www
      rmdir /srv/www`,
    client: web(83),
  },
} as const satisfies Record<string, Service>;
