/** Decides which files are neither compared nor copied. It performs no I/O. */
import { ownFilesOfServices } from "../../base/known_services.ts";
import { isWithin } from "../../os/disk/mount_table.ts";

/** Returns a test for these names and everything below them. `*` matches any characters. */
export function matcherOf(patterns: readonly string[]): (name: string) => boolean {
  if (patterns.length === 0) return () => false;
  const sources = patterns.map((each) =>
    each.replace(/[^\w/*]/g, "\\$&").replace(/\*+/g, ".*").replace(/\\?\/$/, "")
  );
  const pattern = new RegExp(`^(${sources.join("|")})(/|$)`, "s");
  return (name) => pattern.test(name);
}

const inEtc = (names: string) => names.split(/\s+/).map((name) => `/etc/${name}`);

/** Files that identify a machine, or that describe its hardware, its network or its accounts. */
const isOfMachine = matcherOf([
  ..."/proc /sys /dev /run /var/run /var/log".split(" "),
  ...inEtc(`hostname hosts machine-id resolv.conf localtime adjtime fstab mtab crypttab
    passwd shadow group gshadow ld.so.cache network netplan NetworkManager lvm mdadm multipath
    iscsi nvme zfs krb5.keytab ssh/ssh_host_* ssl/certs/ca-*.crt pki/ca-trust pki/tls/certs/ca-bundle*
    bird bird.conf frr keepalived corosync docker/key.json libvirt/nwfilter libvirt/qemu/networks
    libvirt/storage redis/sentinel.conf bascule/replaced bascule/witness bascule/bascule.toml
    bascule/key`),
]);

/** Files of services that two separate installations do not share, such as a self-signed certificate. */
const isOfInstallation = matcherOf(
  inEtc(`ssl/*/ssl-cert-snakeoil.* pki/tls/*/localhost.* ${ownFilesOfServices().join(" ")}`),
);

const isPerMachine = (path: string) => isOfMachine(path) || isOfInstallation(path);

/** The cluster's own drop-ins and set-aside directories, and the copies that editors and package managers leave behind. */
const LEFTOVER =
  /\/zz-bascule[^/]*$|(\/\.git|\.before-bascule)(\/|$)|(~|\.(bak|old|orig|sw[op]|pid|rpm(new|save|orig)|(dpkg|ucf|bascule)-\w+))$/;

/** Whether a path is left out by default. Listing it overrides that, but listing its parent does not. */
export function isLocalFile(path: string, listed: readonly string[]): boolean {
  if (LEFTOVER.test(path)) return !listed.includes(path);
  return isPerMachine(path) && !listed.some((root) => isWithin(path, root) && isPerMachine(root));
}

/** Whether a path is left out even for a service that is being added. */
export function isMachineFile(path: string, listed: readonly string[]): boolean {
  return isLocalFile(path, listed) && (LEFTOVER.test(path) || isOfMachine(path));
}

/** Whether a directory belongs to the whole machine, even if a service refers to it. */
export function isCommonFolder(path: string): boolean {
  return /^(\/usr\/local)?\/etc(\/(default|sysconfig|systemd(\/system)?|bascule|pki|(ssl|pki\/tls)(\/certs|\/private)?))?$/
    .test(path);
}

/** Whether a packaged file configures another program, such as logrotate. */
export const isForOtherProgram = matcherOf(
  inEtc(`init init.d rc.d sv runit cron* logrotate.d logcheck rsyslog.d ufw apt ppp insserv*
    bash_completion.d profile.d`),
);

/** The system maintains these for all packages: links that enable units, accounts, and indexes. */
export const isMaintained = matcherOf(
  inEtc(`rc*.d runlevels runit sv systemd/*.wants systemd/*.requires
  alternatives passwd* shadow* group- gshadow* subuid* subgid* .pwd.lock .updated mailcap xml sgml
  ssl/certs/*.0 apparmor.d/cache bascule`),
);
