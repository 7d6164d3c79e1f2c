/** `bascule apply` gives a bare node the accounts, packages and files of a service, with the real apt. */
import assert from "node:assert/strict";
import { long } from "../long.ts";
import { FILE, siteTest, stepsOf } from "./site.ts";

/**
 * Builds a repository with a service and its plug-in. Like most packages of Debian, the service creates
 * its account and a file, and starts itself.
 */
const REPOSITORY =
  `mkdir -p /var/lib/dpkg/{info,updates} /var/{lib/apt/lists,cache/apt/archives}/partial \\
  /etc/apt/{apt.conf.d,preferences.d} /var/log/apt /srv/repository
touch /etc/shadow
FIELDS='Version: 1\\nArchitecture: all\\nMaintainer: test\\nDescription: test\\n'
printf "Package: base\\nStatus: install ok installed\\n$FIELDS" >/var/lib/dpkg/status
cd /srv/repository
mkdir -p post/{DEBIAN,etc/post,etc/pam.d,usr/lib/systemd/system} post-imap/DEBIAN
echo packaged | tee post/etc/post/{main.conf,default-site.conf} post/etc/pam.d/post >/dev/null
(cd post; find etc -type f -printf '/%p\\n' >DEBIAN/conffiles)
for unit in post post-cleaner; do
  printf '[Service]\\nUser=post\\nExecStart=/bin/sleep 1d\\n[Install]\\nWantedBy=multi-user.target\\n' \\
    >post/usr/lib/systemd/system/$unit.service
done
cat >post/DEBIAN/postinst <<'END'
#!/bin/sh -e
getent passwd post || useradd -r post
hostname >/etc/post/generated.conf
while [ -e /run/slow ]; do sleep 0.1; done
systemctl enable post post-cleaner
systemctl daemon-reload
systemctl start post post-cleaner
END
chmod +x post/DEBIAN/postinst
for name in post post-imap; do
  printf "Package: $name\\nSource: post\\n$FIELDS" >$name/DEBIAN/control
  dpkg-deb -Znone -b $name $name.deb
  { cat $name/DEBIAN/control; stat --printf 'Filename: ./%n\\nSize: %s\\n' $name.deb
    echo "SHA256: $(sha256sum <$name.deb | cut -c-64)"; echo; } >>Packages
done`;
const SOURCES = "echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list";

const ORIGIN =
  `${SOURCES}; useradd -r -u 777 post; apt-get update; apt-get install -y post post-imap
groupadd -g 778 readers; useradd -u 4321 -G readers -p '$6$hash' alice
echo edited >/etc/post/main.conf; rm /etc/post/default-site.conf; ln -s main.conf /etc/post/link.conf
install -m 640 -g readers /etc/post/main.conf /etc/post/secret
mkdir /etc/systemd/system/post.service.d
printf '[Service]\\nNice=1\\n' >/etc/systemd/system/post.service.d/local.conf; systemctl daemon-reload
bascule init --cluster web --server node1=10.88.0.1,10.88.1.1 --server node2=10.88.0.2,10.88.1.2 \\
  --witness-node witness=10.88.0.9,10.88.1.9
cat >>${FILE} <<'END'
[groups.post]
origin = "node1"
prefer = ["node1", "node2"]
compare = ["user:post"]
resources = ["systemd:post"]
END`;

const KILL_DURING_INSTALLATION = `bascule apply --yes --no-drill >/run/log 2>&1 &
until ssh 10.88.0.2 test -e /etc/post/generated.conf; do
  kill -0 $! || { cat /run/log; false; }; sleep 0.3
done
kill -9 $!; flock 9 9</etc/bascule`;

const STATE = `id post; id alice; grep ^alice /etc/shadow | cut -d: -f2; dpkg-query -W
cd /etc; find post systemd/system/post.service.d/local.conf -printf '%p %m %u %g %l\\n' | sort; cat post/*`;

long(siteTest)("a bare node gets the accounts, packages and files of the origin", async (admin) => {
  // Breaks when a package starts or enables a service, a refusal or a failure stops the original
  // service, a repeated run mistakes a generated file for an edit, or the nodes still differ.
  for (const host of ["node1", "node2"]) await admin.sh(host, REPOSITORY);
  await admin.sh("node1", ORIGIN);
  const pid = () => admin.sh("node1", "systemctl show --value -p MainPID post");
  const before = await pid();
  await admin.sh("node2", "useradd -r -u 777 ntp; mkdir /etc/post; echo own >/etc/post/secret");
  await admin.refuses(/own version of \/etc\/post\/secret/, "--yes --renumber");
  await admin.refuses(/777 belongs to ntp.*--renumber/, "--yes --overwrite");
  await admin.sh("node2", "userdel ntp; rm /etc/post/secret");

  const { error } = await admin.apply("failed");
  assert.match(error!, /run "SYSTEMD_OFFLINE=1 apt-get install post post-imap" on node2/);
  await admin.sh("node2", `${SOURCES}; touch /run/slow`);
  await admin.sh("node1", KILL_DURING_INSTALLATION);
  await admin.sh(
    "node2",
    "rm /run/slow; while grep -q enabledBefore /var/lib/bascule/apply-*; do sleep 0.1; done",
  );
  assert.equal(await pid(), before);

  const result = await admin.apply("applied");
  assert.ok(stepsOf(result).includes("node2 copy-service-files"));
  assert.doesNotMatch(JSON.stringify(result), /\$6\$/);
  assert.equal(await admin.sh("node2", STATE), await admin.sh("node1", STATE));
  const units =
    "systemctl show --value -p ActiveEnterTimestampMonotonic,UnitFileState post-cleaner";
  assert.deepEqual((await admin.sh("node2", units)).trim().split("\n").sort(), ["0", "disabled"]);
  await admin.sh("node2", "grep packaged /etc/bascule/replaced/*/etc/post/default-site.conf");
  await admin.apply("unchanged");
}, { programs: ["apt-get", "dpkg-deb", "useradd"] });
