/** The services for people, and two programs that no package contains. */
import { append, CURL, ORIGIN, PROGRAMS, type Service } from "./service.ts";

const STANZA = `python3 ${PROGRAMS}/stanza.py $HOST`;
const WIKI = "http://$HOST/dokuwiki/doku.php";
const REGISTRY = "http://$HOST:5000/v2/app/blobs";
const DIGEST = "sha256:$(printf $ITEM | sha256sum | cut -c-64)";

/** The settings that the package's README.Debian recommends. */
const WORDPRESS = append(
  "/etc/apache2/sites-available/blog.conf",
  "<VirtualHost *:80>",
  "DocumentRoot /usr/share/wordpress",
  "Alias /wp-content /var/lib/wordpress/wp-content",
  ...["/usr/share/wordpress", "/var/lib/wordpress/wp-content"].map((path) =>
    `<Directory ${path}>\nOptions FollowSymLinks\nRequire all granted\n</Directory>`
  ),
  "</VirtualHost>",
) + append(
  "/etc/wordpress/config-default.php",
  "<?php define('DB_NAME', 'blog'); define('DB_USER', 'blog'); define('DB_PASSWORD', 'secret');",
  "define('DB_HOST', 'localhost'); define('WP_CONTENT_DIR', '/var/lib/wordpress/wp-content');",
  "define('WP_HTTP_BLOCK_EXTERNAL', true); define('DISABLE_WP_CRON', true);",
);

/** A local program that serves `store.py` on a port. */
function localProgram(name: string, install: string, ...settings: string[]): Service {
  const unit = ["[Service]", ...settings, "[Install]", "WantedBy=multi-user.target"];
  return {
    packages: "python3",
    units: name,
    setUp: `${append(`/etc/systemd/system/${name}.service`, ...unit)}${install}
      systemctl enable --now ${name}`,
    put: `${CURL} -X PUT http://$HOST:8000/$ITEM`,
    has: `${CURL} http://$HOST:8000/$ITEM | grep stored`,
  };
}

const OFTEN = "Environment=BASCULE_INSPECTION_INTERVAL=20s";

/** An item is a mail to the user of that name. The third user is created after the group. */
const OPENSMTPD: Service = {
  packages: "opensmtpd",
  units: "opensmtpd",
  setUp: append(
    "/etc/smtpd.conf",
    ...["listen on 0.0.0.0", 'match from any for domain "example.org" action "local"'],
  ) + `sed -i '/^listen on localhost/d' /etc/smtpd.conf; systemctl restart opensmtpd
      useradd -m first; useradd -m second`,
  put: `printf 'Subject: item-%s\\r\\n\\r\\nstored\\r\\n' $ITEM | ${CURL} -T - \\
      --mail-from bob@example.org --mail-rcpt $ITEM@example.org smtp://$HOST/witness.example.org`,
  has: "ssh $HOST grep -r item-$ITEM /home/$ITEM/Maildir",
  question: [/\/home may hold data: opensmtpd can act as any user/, "--data /home"],
  later: `useradd -m third
      timeout 300 sh -c 'until bascule health | grep "user third"; do sleep 2; done'
      bascule config copy --group app --yes`,
};

export const APPLICATIONS: Readonly<Record<string, Service>> = {
  "dokuwiki": {
    packages: "apache2 libapache2-mod-php dokuwiki",
    units: "apache2",
    setUp: append("/etc/dokuwiki/local.php", "$conf['useacl'] = 0;") +
      `sed -i -E 's/Allow from .*/Allow from all/I; s/Require (local|ip .*)/Require all granted/' \\
        /etc/dokuwiki/apache.conf; systemctl restart apache2`,
    put: `${CURL} -d "id=$ITEM&do[save]=1&wikitext=item-$ITEM&sectok=&prefix=.&suffix=" ${WIKI}`,
    has: `${CURL} "${WIKI}?id=$ITEM&do=export_raw" | grep item-$ITEM`,
  },
  // An item is a comment.
  "wordpress": {
    packages: "apache2 libapache2-mod-php wordpress mariadb-server php-mysql",
    units: "mariadb apache2",
    setUp: `${WORDPRESS}a2dissite 000-default; a2ensite blog; systemctl restart apache2
      mariadb -e "CREATE DATABASE blog; GRANT ALL ON blog.* TO blog@localhost IDENTIFIED BY 'secret'"
      curl -s -m 180 -d 'weblog_title=blog&user_name=admin&admin_email=admin@example.org' \\
        -d 'admin_password=secret&admin_password2=secret&pw_weak=1' \\
        'http://${ORIGIN}/wp-admin/install.php?step=2' | grep Success
      mariadb blog -e "UPDATE wp_options SET option_value = 0
        WHERE option_name = 'comment_previously_approved'"`,
    put: `${CURL} -d "comment_post_ID=1&author=bob&email=bob@example.org&comment=item-$ITEM" \\
      http://$HOST/wp-comments-post.php`,
    has: `${CURL} "http://$HOST/?rest_route=/wp/v2/comments" | grep item-$ITEM`,
    question: [/\/usr\/share\/wordpress may hold data/, "--local /usr/share/wordpress"],
  },
  // Exim has no protocol for reading a mailbox.
  "exim": {
    packages: "exim4-daemon-light",
    units: "exim4",
    setUp: append(
      "/etc/exim4/update-exim4.conf.conf",
      ...["dc_eximconfig_configtype='internet'", "dc_local_interfaces=''"],
      ...["dc_other_hostnames='example.org'", "dc_minimaldns='true'"],
    ) + "useradd -m alice; systemctl restart exim4",
    put: `printf 'Subject: item-%s\\r\\n\\r\\nstored\\r\\n' $ITEM | ${CURL} -T - \\
      --mail-from bob@example.org --mail-rcpt alice@example.org smtp://$HOST/witness.example.org`,
    has: "ssh $HOST grep item-$ITEM /var/mail/alice",
    question: [/\/home may hold data: exim4 can act as any user/, "--local /home"],
  },
  "opensmtpd": OPENSMTPD,
  // /home cannot move as a whole, so the agent must report the third user. Its advice is followed.
  "opensmtpd beside an administrator": {
    ...OPENSMTPD,
    setUp: `${OPENSMTPD.setUp}; useradd -m -G sudo eve; touch /home/eve/notes
      mkdir /etc/systemd/system/bascule.service.d
      ${append("/etc/systemd/system/bascule.service.d/often.conf", "[Service]", OFTEN)}`,
    question: [
      /\/home\/first and \/home\/second may hold data/,
      "--data /home/first --data /home/second",
    ],
    later:
      `await() { timeout 300 sh -c "until $1; do sleep 2; done" || { bascule health; false; }; }
      useradd -m third; echo stored | sendmail third
      await 'grep -rq stored /home/third/Maildir'
      await 'bascule health | grep /home/third'
      bascule health --json | grep host-check-failed
      bascule config copy --group app --yes
      bascule check --host 2>&1 | grep 'the home' >/root/advice
      test $(wc -l </root/advice) = 1
      eval "$(cut -d'"' -f2 /root/advice)"
      await 'bascule health | grep "replicated home"'
      eval "$(cut -d'"' -f4 /root/advice) --yes"
      await 'bascule health | grep ^OK'
      grep -r stored ~third/Maildir`,
    has: `ssh $HOST grep -r item-$ITEM "~$ITEM/Maildir"`,
  },
  // An item is a mailbox. Cyrus does not use the home of a user.
  "cyrus": {
    packages: "cyrus-imapd sasl2-bin libsasl2-modules",
    units: "cyrus-imapd",
    setUp: append("/etc/imapd.conf", "servername: mail.example.org") +
      `useradd -m alice; echo secret | saslpasswd2 -c -p -u mail.example.org app
      sed -i -E '/^\\s*(pop3|nntp|http)\\s/d' /etc/cyrus.conf
      systemctl enable cyrus-imapd; systemctl restart cyrus-imapd`,
    put: `${CURL} -u app:secret imap://$HOST/ -X "CREATE INBOX.$ITEM"`,
    has: `${CURL} -u app:secret imap://$HOST/ | grep INBOX.$ITEM`,
    question: [/^[^/]*\/etc\/sasldb2 may hold passwords.* group sasl/, "--copy /etc/sasldb2"],
    login: `echo 'user = "app:secret"' | curl -fsS -K - imap://localhost/`,
  },
  "proftpd": {
    packages: "proftpd-core",
    units: "proftpd",
    setUp: `useradd -m -d /srv/upload upload; echo upload:secret | chpasswd
      echo 'UseReverseDNS off' >/etc/proftpd/conf.d/local.conf; systemctl restart proftpd`,
    put: `echo stored | ${CURL} -T - ftp://upload:secret@$HOST/$ITEM`,
    has: `${CURL} ftp://upload:secret@$HOST/$ITEM | grep stored`,
    question: [
      /\/srv\/upload may hold data: proftpd can act as any user/,
      "--data /srv/upload",
    ],
  },
  // An item is an account.
  "prosody": {
    packages: "prosody",
    units: "prosody",
    setUp: append(
      "/etc/prosody/conf.avail/example.org.cfg.lua",
      ...['VirtualHost "example.org"', "allow_registration = true"],
      ...["registration_invite_only = false", "c2s_require_encryption = false"],
      "allow_unencrypted_plain_auth = true",
    ) + "ln -s ../conf.avail/example.org.cfg.lua /etc/prosody/conf.d; systemctl restart prosody",
    put: `${STANZA} "<iq type='set' id='1'><query xmlns='jabber:iq:register'>
      <username>$ITEM</username><password>secret</password></query></iq>" | grep result`,
    has: `login=$(printf '\\0%s\\0secret' $ITEM | base64)
      ${STANZA} "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>$login</auth>" |
      grep success`,
  },
  "radicale": {
    packages: "radicale",
    units: "radicale",
    setUp: append(
      "/etc/radicale/local",
      ...["[server]", "hosts = 0.0.0.0:5232", "[auth]", "type = htpasswd"],
      ...["htpasswd_filename = /etc/radicale/users", "htpasswd_encryption = plain"],
    ) + `cd /etc/radicale; mv local config; echo app:secret >users
      chown -R radicale: /var/lib/radicale; systemctl enable radicale; systemctl restart radicale`,
    put: `${CURL} -u app:secret -X MKCALENDAR http://$HOST:5232/app/$ITEM/`,
    has: `${CURL} -u app:secret http://$HOST:5232/app/$ITEM/ | grep VCALENDAR`,
  },
  // An item is a held job. By default, CUPS writes a job to its files only after 30 s.
  "cups": {
    packages: "cups-daemon cups-client",
    units: "cups",
    client: "cups-client",
    setUp: `lpadmin -p office -E -v file:/dev/null
      cupsctl --remote-any --share-printers DirtyCleanInterval=0`,
    put: "echo stored | lp -h $HOST -d office -H hold -U $ITEM",
    has: "lpstat -h $HOST -U $ITEM -o | grep -w $ITEM",
  },
  "registry": {
    packages: "docker-registry",
    units: "docker-registry",
    setUp: `sed -i '/^auth:/,/path:/d' /etc/docker/registry/config.yml
      systemctl restart docker-registry`,
    put: `upload=$(${CURL} -X POST -w '%header{location}' ${REGISTRY}/uploads/)
      ${CURL} -X PUT -H 'Content-Type: application/octet-stream' --data-binary $ITEM \\
        "$upload&digest=${DIGEST}"`,
    has: `${CURL} ${REGISTRY}/${DIGEST} | grep $ITEM`,
  },
  // It also keeps a state file beside its code, which therefore differs between the nodes.
  "program-in-opt": {
    ...localProgram(
      "notes",
      `useradd -r notes; install -d -o notes /var/lib/notes /opt/notes; cd /opt/notes
      cp ${PROGRAMS}/store.py .
      printf '%s\\n' '#!/usr/bin/python3' 'import store' 'store.serve("/var/lib/notes")' >server
      chmod +x server`,
      "User=notes",
      "ExecStartPre=/bin/sh -c 'date >/opt/notes/started'",
      "ExecStart=/opt/notes/server",
    ),
    question: [/\/opt\/notes may hold data/, "--local /opt/notes"],
  },
  "dynamic-user": localProgram(
    "counter",
    `install ${PROGRAMS}/store.py /usr/local/bin/counter`,
    "DynamicUser=yes",
    "StateDirectory=counter",
    "ExecStart=/usr/local/bin/counter",
  ),
};
