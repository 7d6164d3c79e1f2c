/** `bascule apply` gives a bare node the accounts, packages and files of a service, with the real apt. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { FILE, siteTest, stepsOf } from "./site.ts";

/**
 * Builds a repository with a service, its plug-in and an application. Like most packages of Debian, the
 * service creates its account and some files, and starts itself. It does so as a vendor's package does.
 */
const REPOSITORY =
  `mkdir -p /var/lib/dpkg/{info,updates} /var/{lib/apt/lists,cache/apt/archives}/partial \\
  /etc/apt/{apt.conf.d,preferences.d} /var/log/apt /srv/repository
touch /etc/shadow; mount -t tmpfs -o mode=755 empty /opt
FIELDS='Version: 1\\nArchitecture: all\\nMaintainer: test\\nDescription: test\\n'
printf "Package: base\\nStatus: install ok installed\\n$FIELDS" >/var/lib/dpkg/status
cd /srv/repository
mkdir -p post/{DEBIAN,etc/post,etc/pam.d,usr/lib/systemd/system} post-imap/DEBIAN
mkdir -p webmail/{DEBIAN,etc/webmail,etc/cron.d,opt/webmail} post/etc/apparmor.d
touch webmail/etc/{webmail/packaged,cron.d/webmail,cron.d/unwanted} webmail/opt/webmail/index
echo 'include <local/post>' >post/etc/apparmor.d/post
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
mkdir -p /etc/default /etc/apparmor.d/local /etc/plugins
touch /etc/default/postd /etc/apparmor.d/local/post
while [ -e /run/slow ]; do sleep 0.1; done
systemctl enable post post-cleaner
systemctl daemon-reload
systemctl start post post-cleaner
# As systemd 257 does, this refuses "enable --now" to an offline systemctl.
[ -z "$SYSTEMD_OFFLINE" -o ! -e /run/strict ]
systemctl enable --now post post-cleaner
END
chmod +x post/DEBIAN/postinst
for name in post post-imap webmail; do
  printf "Package: $name\\nSource: \${name%-*}\\n$FIELDS" >$name/DEBIAN/control
  dpkg-deb -Znone -b $name $name.deb
  { cat $name/DEBIAN/control; stat --printf 'Filename: ./%n\\nSize: %s\\n' $name.deb
    echo "SHA256: $(sha256sum <$name.deb | cut -c-64)"; echo; } >>Packages
done`;
const PROGRAMS = ["apt-get", "dpkg-deb", "useradd", "tar"];
const INDEX = "/srv/repository/Packages";
const SOURCES = "echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list";

const ORIGIN =
  `${SOURCES}; useradd -r -u 777 post; apt-get update; apt-get install -y post post-imap webmail
groupadd -g 778 readers; useradd -u 4321 -G readers -p '$6$hash' alice
echo root /opt/webmail >/etc/post/main.conf; rm /etc/post/default-site.conf; ln -s main.conf /etc/post/link.conf
install -m 640 -g readers /etc/post/main.conf /etc/post/secret
mkdir /etc/systemd/system/post.service.d
cd /etc; echo eth0 | tee default/postd plugins/enabled webmail/password apparmor.d/local/post cron.d/own
chown post plugins; rm cron.d/unwanted; touch unrelated; mkdir plugins/empty /opt/filter /opt/unrelated
touch /opt/unrelated/tool; echo 1 >/opt/filter/module; chown post /opt/filter/module
printf '[Service]\\nWorkingDirectory=/opt/filter\\n' >systemd/system/post.service.d/local.conf
systemctl daemon-reload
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
cd /etc; ALL="post systemd/system/post.service.d/local.conf default/postd plugins webmail apparmor.d /opt/filter"
find $ALL -printf '%p %m %u %g %l\\n' | sort; grep -r . $ALL | sort`;

const APPARMOR = `mount -t tmpfs empty /sys/module; mkdir -p /sys/module/apparmor/parameters
echo Y >/sys/module/apparmor/parameters/enabled; mount -t tmpfs -o mode=755 empty /usr/local/sbin
printf '#!/bin/sh\\ncat /etc/apparmor.d/local/post >/run/loaded' >/usr/local/sbin/apparmor_parser
chmod +x /usr/local/sbin/apparmor_parser`;

const AWAIT_DIFFERENCES =
  `until bascule health >/run/health; grep -q /etc/default/postd /run/health &&
  grep -q /opt/filter /run/health; do sleep 1; done`;
const STARTS = "systemctl show --value -p ExecMainStartTimestampMonotonic";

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

  const plan = await admin.sh("node1", "bascule apply --dry-run 2>&1 || :");
  assert.match(
    plan,
    /install post, post-imap and webmail.*\n.*\/etc\/webmail.*all of \/opt\/filter/,
  );
  assert.match(
    plan,
    /node2 does not get these paths.*\/etc\/cron.d\/own.*\/etc\/unrelated.*\/opt\/unrelated/,
  );
  await admin.sh("node2", `${SOURCES}; sed -i 's/^Version: 1/Version: 2/' ${INDEX}`);
  const { error } = await admin.apply("failed");
  assert.match(
    error!,
    /node2 needs post 1, post-imap 1 and webmail 1, or other versions of the same/,
  );
  await admin.sh(
    "node2",
    `sed -i 's/^Version: 2/Version: 1/' ${INDEX}; ${APPARMOR}; touch /run/slow`,
  );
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
  assert.equal(
    await admin.sh("node2", `${STARTS} post; ls /etc/cron.d; cat /run/loaded`),
    "0\nwebmail\neth0\n",
  );
  assert.equal(
    await admin.sh("node2", "systemctl show --value -p UnitFileState post-cleaner"),
    "disabled\n",
  );
  await admin.sh("node2", "grep packaged /etc/bascule/replaced/*/etc/post/default-site.conf");
  await admin.apply("unchanged");
  await admin.sh("node2", "echo 2 | tee /etc/default/postd /opt/filter/module");
  await admin.sh("node1", AWAIT_DIFFERENCES);
}, { programs: PROGRAMS });

long(siteTest)("a script that needs a running systemd cannot start the service", async (admin) => {
  // Breaks when the installation fails, a second copy runs, or another start is killed or unreported.
  for (const host of ["node1", "node2"]) await admin.sh(host, REPOSITORY);
  await admin.sh("node1", ORIGIN);
  await admin.sh("node2", `${SOURCES}; touch /run/strict`);
  const output = await admin.sh("node1", "bascule apply --yes --no-drill --timeout 45s 2>&1");
  assert.match(output, /warning: the installation has started post-cleaner.service\./);
  assert.equal(
    await admin.sh("node2", `${STARTS} post; systemctl is-active post-cleaner`),
    "0\nactive\n",
  );
}, { programs: PROGRAMS });

const COPY = "bascule config copy --group post";
/** Answers the question on a terminal. */
const answering = (word: string) => `echo ${word} | script -qec '${COPY} --yes' /dev/null`;

long(siteTest)("the copy of a group makes later files and accounts equal", async (admin) => {
  // Breaks when a script undoes a newer change, an account is deleted, or a previous file is lost.
  for (const host of ["node1", "node2"]) await admin.sh(host, REPOSITORY);
  await admin.sh("node1", ORIGIN);
  await admin.sh("node2", SOURCES);
  await admin.apply("applied");
  assert.match(await admin.sh("node1", COPY), /Nothing needs to be copied to node2/);

  await admin.sh("node2", "useradd -u 5000 carol; chage -d 100 alice");
  await admin.sh(
    "node1",
    `useradd -u 4322 -G readers -p '$6$bob' bob; usermod -p '$6$changed' alice
    install -o bob /dev/null /etc/post/bob.conf; echo eth1 >/etc/default/postd; chmod 600 /etc/post/secret`,
  );
  const unconfirmed = await admin.site.run("node1", COPY);
  assert.match(
    unconfirmed.stdout,
    /create the user bob[^]*create \/etc\/post\/bob.conf[^]*replace the password of alice\n/,
  );
  assert.equal(unconfirmed.code, 2, unconfirmed.stderr);
  await admin.sh("node2", "! id bob");
  await admin.sh("node1", `${COPY} --yes`);
  const state = `${STATE}; id bob; grep ^bob /etc/shadow | cut -d: -f2`;
  assert.equal(await admin.sh("node2", state), await admin.sh("node1", state));
  await admin.sh(
    "node2",
    `id carol; cd /etc/bascule/replaced; grep eth0 */etc/default/postd; grep 'alice:.6.hash' */etc/shadow`,
  );

  await admin.sh(
    "node1",
    "echo 1 >>/etc/post/main.conf; touch -d '1 hour ago' /etc/post/main.conf",
  );
  await admin.sh("node2", "echo 2 | tee -a /etc/post/main.conf /etc/post/later.conf");
  const before = await admin.sh("node2", state);
  const unattended = await admin.site.run("node1", `${COPY} --yes`);
  assert.match(unattended.stdout, /main.conf, which is NEWER[^]*set aside \/etc\/post\/later.conf/);
  assert.match(unattended.stderr, /could undo later changes on node2/);
  await admin.sh("node1", "mkdir -p /dev/pts; mount -t devpts pts /dev/pts; ln -s pts/ptmx /dev/");
  assert.match((await admin.site.run("node1", answering("no"))).stdout, /Type yes[^]*nothing was/);
  assert.equal(await admin.sh("node2", state), before);
  await admin.sh("node1", answering("yes"));
  assert.equal(await admin.sh("node2", state), await admin.sh("node1", state));
  await admin.sh("node2", "grep 2 /etc/bascule/replaced/*/etc/post/later.conf");

  // Breaks when a script on a passive node brings back a deleted file or account.
  await admin.sh("node1", "rm /etc/post/bob.conf; userdel bob");
  const backwards = await admin.site.run("node2", `${COPY} --yes`);
  assert.match(backwards.stderr, /the group runs on node1[^]*could undo later changes on node1/);
  await admin.sh("node1", "test ! -e /etc/post/bob.conf; ! id bob");
  await admin.sh("node2", "rm /etc/post/bob.conf");

  // Breaks when a script opens a private file, or puts one into a directory that is open.
  await admin.sh("node2", "chmod 600 /etc/post/main.conf");
  const widening = await admin.site.run("node1", `${COPY} --yes`);
  assert.match(widening.stdout, /main.conf; this may give more users access/);
  assert.equal(widening.code, 2, widening.stderr);
  await admin.sh("node2", "chmod 644 /etc/post/main.conf; mkdir /etc/post/keys");
  await admin.sh("node1", "mkdir -m 700 /etc/post/keys; echo 1 >/etc/post/keys/key");
  for (const command of [`${COPY} --yes`, "bascule config copy /etc/post/keys"]) {
    assert.match((await admin.site.run("node1", command)).stderr, /chmod 700 \/etc\/post\/keys/);
  }
  await admin.sh("node2", "test ! -e /etc/post/keys/key; chmod 700 /etc/post/keys");
  await admin.sh("node1", `${COPY} --yes`);

  // Breaks when a disabled user can log in to the other node, or a script enables one there.
  const alice = "id alice; getent passwd alice; getent shadow alice | cut -d: -f2,8";
  await admin.sh("node1", `usermod -L -e 1 -s /bin/false -G '' alice; ${COPY} --yes`);
  assert.equal(await admin.sh("node2", alice), await admin.sh("node1", alice));
  await admin.sh("node1", "usermod -e '' -s /bin/sh alice");
  assert.equal((await admin.site.run("node1", `${COPY} --yes`)).code, 2);
  await admin.sh("node1", answering("yes"));
  assert.equal(await admin.sh("node2", alice), await admin.sh("node1", alice));

  // Breaks when a link in a directory overwrites the file of a package.
  const unit = "/usr/lib/systemd/system/post-cleaner.service";
  await admin.sh(
    "node1",
    `useradd -u 5000 dave; mkdir -p /etc/tls/live; echo 1 >/etc/tls/live/key
    ln -s ${unit} /etc/tls/unit; echo '# later' >>${unit}`,
  );
  assert.match((await admin.site.run("node1", `${COPY} --yes`)).stderr, /5000 belongs to carol/);
  await admin.sh("node1", "bascule config copy /etc/tls");
  assert.equal(
    await admin.sh("node1", "bascule config copy /etc/tls"),
    "node2: 2 files needed no change\n",
  );
  assert.equal(await admin.sh("node2", "cat /etc/tls/live/key"), "1\n");
  assert.doesNotMatch(await admin.sh("node2", "cat /etc/tls/unit"), /later/);
}, { programs: PROGRAMS });
