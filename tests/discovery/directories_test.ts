/** The choice of the directories that move to a volume, and the reading of a service's settings. */
import assert from "node:assert/strict";
import { type Clue, directoriesOf, whyUnmovable } from "../../src/admin/discovery/directories.ts";
import { refersTo, usesHomes } from "../../src/admin/discovery/settings.ts";
import { pathsIn, settingsIn } from "../../src/base/settings_file.ts";

/** Each clue has the form `KIND PATH`. */
function places(clues: string[], { data = [] as string[], local = [] as string[] } = {}) {
  const parsed = clues.map((text) => {
    const [kind, path] = text.split(" ");
    return { kind, path, why: text } as Clue;
  });
  const whyForeign = (path: string) => path.startsWith("/nfs") ? "it is on nfs" : undefined;
  return directoriesOf(parsed, { data, local }, whyForeign).map((it) => `${it.place} ${it.path}`);
}

Deno.test("a file deep in a data directory moves the whole directory", () => {
  assert.deepEqual(
    places([
      "uses /var/lib/mysql/shop",
      "packaged /var/spool/postfix/etc",
      "named /var/www/html",
      "uses /var/lib/private/app/db",
      "uses /data/app/db",
      "named /data/app",
      "uses /usr/local/pgsql/data",
    ]),
    [
      "volume /data/app",
      "volume /usr/local/pgsql/data",
      "volume /var/lib/mysql",
      "volume /var/lib/private/app",
      "volume /var/spool/postfix",
      "volume /var/www",
    ],
  );
});

Deno.test("every directory that a service writes to is shown, even if it stays local", () => {
  const local = ["/etc/app", "/nfs/app", "/run/app", "/var/cache/app", "/var/lib", "/var/log/app"];
  assert.deepEqual(places(local.map((it) => `uses ${it}`)), local.map((it) => `local ${it}`));
  assert.deepEqual(places(["uses /var/lib", "uses /var/lib/systemd/timers"]).length, 1);
  // The location of a URL often looks like a directory.
  assert.deepEqual(places(["named /media", "named /usr/share/app", "uses /"]), []);
  assert.deepEqual(places(["uses /var/cache/bind", "named /var/cache/bind"]), [
    "volume /var/cache/bind",
  ]);
});

Deno.test("home directories and /opt need a decision, which a part of them also gives", () => {
  const clues = ["home /home", "uses /opt/app"];
  assert.deepEqual(places(clues), ["open /home", "open /opt/app"]);
  assert.deepEqual(places(clues, { data: ["/home"], local: ["/opt"] }), [
    "volume /home",
    "local /opt/app",
  ]);
  assert.deepEqual(places(clues, { data: ["/opt/app/data"], local: ["/home"] }), [
    "local /home",
    "local /opt/app",
    "volume /opt/app/data",
  ]);
});

Deno.test("a directory is questioned if its place or its only clue leaves a doubt", () => {
  const clues = ["home /export/ann", "named /srv", "uses /usr/share/nginx/html"];
  assert.deepEqual(places(clues), ["open /export/ann", "open /srv", "open /usr/share/nginx"]);
  assert.deepEqual(places(["named /library/books"]), ["volume /library/books"]);
  const instance = {
    path: "/var/lib/postgresql/15/shop",
    kind: "uses",
    why: "",
    isOfInstance: true,
  } as const;
  assert.equal(directoriesOf([instance], { data: [], local: [] })[0]!.place, "open");
  // Breaks when the choice of one part drops another one that the service writes to.
  assert.deepEqual(places(["uses /home/app/db"], { data: ["/home/app/files"] }), [
    "open /home/app",
    "volume /home/app/files",
  ]);
});

Deno.test("a directory that the machine itself needs cannot be added", () => {
  for (const path of ["/", "/var", "/var/lib", "/etc/app", "/usr", "/run/app", "/var/lib/dpkg"]) {
    assert.notEqual(whyUnmovable(path), undefined, path);
  }
  for (const path of ["/home", "/srv", "/var/log/mysql", "/usr/share/nginx/html", "/opt/app"]) {
    assert.equal(whyUnmovable(path), undefined, path);
  }
});

const file = (text: string) => settingsIn("/etc/app.conf", text)!;

Deno.test("settings name paths outside their comments, up to a variable", () => {
  const text = [
    "# datadir = /old",
    "; path = /older",
    "mail_location = mbox:~/mail:INBOX=/var/mail/%u",
    "path = /data/My Share",
    'directory "/var/cache/bind"; # not /var/other',
    "url = https://example.org/home",
  ].join("\n");
  const paths = pathsIn(file(text));
  for (const path of ["/var/mail", "/data/My Share", "/var/cache/bind"]) {
    assert.ok(paths.includes(path), path);
  }
  assert.deepEqual(paths.filter((path) => /^\/(old|mail|home|var\/other)/.test(path)), []);
  assert.equal(settingsIn("/etc/app/hook", "#!/bin/sh\nrm /srv/x"), undefined);
});

Deno.test("settings show the use of home directories and of other services", () => {
  for (const text of ["mail = maildir:~/Maildir", "home_mailbox = Maildir/", " [homes]"]) {
    assert.ok(usesHomes(file(text)), text);
  }
  for (const text of ['LogFormat "%h %l"', "#home_mailbox = Maildir/", "UserDir disabled"]) {
    assert.ok(!usesHomes(file(text)), text);
  }
  assert.ok(
    refersTo(file("pass unix:/run/php/fpm.sock;"), { address: "/run/php/fpm.sock", port: 0 }),
  );
  assert.ok(refersTo(file("host = 127.0.0.1:3306"), { address: "*", port: 3306 }));
  assert.ok(!refersTo(file("host = 127.0.0.1:33060"), { address: "*", port: 3306 }));
});
