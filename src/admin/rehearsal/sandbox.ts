/**
 * Builds the shell script that turns the enclosure of a restore test into a copy of this machine.
 *
 * Options of a unit would not suffice, because its service could still reach the sockets in /run and
 * /var. The sandbox therefore has overlays of the local file systems, and its own network and
 * systemd. Its user namespace maps every id to itself, so files keep their owners while root loses
 * its privileges over the kernel. It contains accidents, but not a hostile service.
 */
import { shellLine } from "../../base/quote.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import { isBind } from "../../config/groups/bind_mounts.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { deviceOf, isWithin, type Mount, visibleOn } from "../../os/disk/mount_table.ts";
import { scriptInOwnDomain } from "../../os/process/selinux.ts";

/** This directory exists only in the sandbox. It has the order, the report and the volumes. */
export const INSIDE = "/run/bascule-rehearsal";

const LOCAL_TYPES = /^(ext[234]|xfs|btrfs|f2fs|zfs|bcachefs|tmpfs|overlay)$/;
const UNNEEDED = /^\/(dev|proc|sys|run|boot|var\/lib\/(docker|container[sd]|kubelet))(\/|$)/;
const NBD_MAJOR = "43:";

/**
 * Returns the mount points that get an overlay, parents first. The file systems of groups are left
 * out, because an overlay would keep their devices open after they are unmounted.
 */
export function overlaidPaths(
  table: readonly Mount[],
  resources: readonly ResourceConfig[],
): string[] {
  const points = resources.flatMap((each) => mountPointOf(each) ?? []);
  const whole = resources.filter((it) => it.kind !== "mount" || !isBind(it)).map(mountPointOf);
  const devices = table.filter(({ path }) => whole.includes(path)).map(({ device }) => device);
  const visible = table.filter((it) => !UNNEEDED.test(it.path) && visibleOn(it.path, table) === it);
  const excluded = visible.filter((it) =>
    !LOCAL_TYPES.test(it.type) || points.includes(it.path) || devices.includes(it.device) ||
    deviceOf(it).startsWith(NBD_MAJOR)
  );
  const paths = visible.map(({ path }) => path);
  return ["/", ...paths.filter((path) => !excluded.some((it) => isWithin(path, it.path))).sort()];
}

/** What the sandbox copies from the machine. */
export interface Machine {
  readonly paths: readonly string[];
  /** The addresses of each interface, with their prefixes. */
  readonly interfaces: ReadonlyMap<string, readonly string[]>;
  /** The values of files in /proc/sys. */
  readonly settings: ReadonlyMap<string, string>;
  /** The executable of systemd, or null if the machine does not run it. */
  readonly systemd: string | null;
  /**
   * The SELinux label of all files in the overlays, or "" for their own. No program then enters the
   * domain of a service, which could use neither the sandbox's /run nor its systemd.
   */
  readonly label: string;
}

/** Nothing may be written to an overlay before `pivot_root`, as a symbolic link could lead out. */
const ROOT = `mount -n --make-rprivate /
mask=$(umask); umask 022
layers=$BASCULE_SET/.layers; root=$layers/root; number=0
mkdir "$layers"; mount -n -t tmpfs -o size=25%,mode=755 bascule "$layers"; mkdir "$root"
for path; do
  layer=$layers/$((number += 1))
  if [ -d "$path" ]; then
    mkdir "$layer" "$layer.work"; cd "$path"
    chown "$(stat -c %u:%g .)" "$layer"; chmod "$(stat -c %a .)" "$layer"
    options=nodev,lowerdir=.,upperdir=$layer,workdir=$layer.work\${label:+,context=\\"$label\\"}
    mount -n -t overlay -o "$options" bascule "$root$path"
  elif [ -f "$path" ]; then
    cp -p "$path" "$layer"; mount -n --bind "$layer" "$root$path"
  fi
done
cd "$root"
for name in run dev; do mount -n -t tmpfs -o mode=755 bascule $name; done
for name in null zero full random urandom; do [ ! -c /dev/$name ] || cp -a /dev/$name dev; done
# Services rely on the directories that the boot has created.
for path in /run/*; do
  [ -d "$path" ] && [ ! -L "$path" ] && [ "$path" != /run/udev ] || continue
  mkdir -m "$(stat -c %a "$path")" ".$path" && chown "$(stat -c %u:%g "$path")" ".$path" || :
done
mkdir -p .${INSIDE}/old
for volume in $BASCULE_VOLUMES; do
  mkdir -p ".${INSIDE}/volumes/$volume"
  mount -n --bind "$BASCULE_SET/$volume/mount" ".${INSIDE}/volumes/$volume"
done
mount -n -t proc proc proc; mount -n -t sysfs sysfs sys; mount -n -o remount,bind,ro sys
pivot_root . .${INSIDE}/old; cd /; umount -n -l ${INSIDE}/old
mkdir -p -m 1777 /dev/shm /run/lock; mkdir /dev/pts; : >/dev/console
mount -n -t devpts -o newinstance,ptmxmode=666 devpts /dev/pts
ln -s pts/ptmx /dev/ptmx; ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin; ln -s fd/1 /dev/stdout; ln -s fd/2 /dev/stderr
(umask 077; printf %s "$BASCULE_ORDER" >${INSIDE}/order)
unset BASCULE_ORDER BASCULE_SET BASCULE_VOLUMES BASCULE_IMAGE BASCULE_MOUNT`;

/**
 * The kernel grants these files to user 0 of any namespace, so they must be read-only. Mounts that
 * are made outside the user namespace are locked inside it (mount_namespaces(7)). The kernel then
 * also refuses a new /proc, which systemd would mount for a unit with `ProtectProc=`.
 */
const KERNEL_FILES = `umount -n -l /proc; mount -n -t proc proc /proc
mount -n --bind /proc/sys/net /proc/sys/net
for name in sys sysrq-trigger irq bus fs acpi scsi; do
  [ -e /proc/$name ] || continue
  mount -n --rbind /proc/$name /proc/$name; mount -n -o remount,bind,ro /proc/$name
done`;

/**
 * Since util-linux 2.39, mount(8) creates a writable mount and restricts it afterwards. The kernel
 * refuses that beside a locked read-only sysfs, so the older system call is requested.
 */
const OWN_MOUNTS = `LIBMOUNT_FORCE_MOUNT2=always mount -n -t sysfs -o ro sysfs /sys
mount -n -t cgroup2 cgroup2 /sys/fs/cgroup; mount -n --make-rshared /`;

/** No unit starts unless the group needs it. */
const UNITS = `for directory in /etc/systemd /usr/lib/systemd /lib/systemd; do
  for target in sysinit basic sockets timers paths local-fs remote-fs swap multi-user network \\
    network-online time-sync; do
    rm -f $directory/system/$target.target.wants/* $directory/system/$target.target.requires/*
  done
  for file in $directory/system-generators/systemd-*; do
    case $file in *-sysv-generator) ;; *) rm -f "$file" ;; esac
  done
done
mkdir -p /run/systemd/system /run/systemd/journald.conf.d
ln -s /dev/null /run/systemd/system/tmp.mount
printf '[Unit]\\nWants=%s\\nAfter=%s\\n' 'systemd-journald.service dbus.socket' \\
  systemd-journald.service >/run/systemd/system/bascule-rehearsal.target
printf '[Journal]\\nStorage=volatile\\nReadKMsg=no\\n' >/run/systemd/journald.conf.d/zz-bascule.conf
systemd-tmpfiles --create --boot --prefix=/run 2>/dev/null || :`;

/** Returns the command that runs `program` in a sandbox, and that ends when the program has ended. */
export function sandboxCommand(
  machine: Machine,
  cgroup: string,
  program: readonly string[],
): string[] {
  const unshare = ["unshare", "--user", "--pid", "--net", "--kill-child"];
  // Only a process outside the user namespace can map all ids, and lock the mounts in /proc.
  const mapped = 'read -r pid _ </proc/self/stat; echo "$pid" >&9; read -r _; ' +
    'exec unshare --mount --ipc --uts --cgroup sh -ec "$0" "$1" </dev/null';
  const script = `echo 0 >${shellLine(`${cgroup}/cgroup.procs`)}
label=${shellLine(machine.label)}
${ROOT}
mkfifo ${INSIDE}/up ${INSIDE}/down
${shellLine(...unshare, "sh", "-ec", mapped)} "$0" "$mask" 9>${INSIDE}/up <${INSIDE}/down &
exec <${INSIDE}/up 8>${INSIDE}/down
read -r pid
for map in uid_map gid_map; do
  while read -r first _ count; do echo "$first $first $count"; done </proc/self/$map >${INSIDE}/map
  cat ${INSIDE}/map >/proc/$pid/$map
done
nsenter -t "$pid" -p -n sh -ec ${shellLine(KERNEL_FILES)}
echo >&8; read -r _`;
  return ["sh", "-ec", scriptInOwnDomain(script), initScript(machine, program), ...machine.paths];
}

/** The program is not a unit, so that it keeps the agent's environment and limits. */
function initScript({ interfaces, settings, systemd }: Machine, program: readonly string[]) {
  const network = [...interfaces].flatMap(([name, addresses], index) => [
    ...name === "lo" ? [] : [
      `${shellLine("ip", "link", "add", "name", name)} type veth peer name nowhere${index}`,
      `ip link set nowhere${index} up`,
    ],
    shellLine("ip", "link", "set", "dev", name, "up"),
    ...addresses.map((it) =>
      shellLine("ip", "address", "replace", it, "dev", name, ...it.includes(":") ? ["nodad"] : [])
    ),
  ]);
  const boot = "--system --unit=bascule-rehearsal.target --show-status=no";
  return [
    ...[...settings].map(([path, value]) => `echo ${shellLine(value)} >${path} || :`),
    OWN_MOUNTS,
    ...network,
    systemd === null ? "" : UNITS,
    `{ umask "$0"; ${shellLine(...program)} 9>&- || :; echo >&9; } &`,
    systemd === null ? "wait" : `exec env -i container=bascule ${systemd} ${boot} 9>&-`,
  ].join("\n");
}
