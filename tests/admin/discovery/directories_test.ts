/** The choice of the directories that move to a volume, and the reading of a service's settings. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import {
  type Clue,
  directoriesOf,
  homesLeftLocal,
  whyUnmovable,
} from "../../../src/admin/discovery/directories.ts";
import { isDisposable, isNamedAfter } from "../../../src/admin/discovery/names.ts";
import { refersTo, sudoersIn } from "../../../src/admin/discovery/settings.ts";
import { pathsIn, settingsIn } from "../../../src/base/settings_file.ts";

const ADMINISTRATORS = [{ name: "root", home: "/root" }, { name: "eve", home: "/srv/eve" }];

/** Each clue has the form `KIND PATH`. The kind `writes` is followed by the path of a text file. */
function directories(clues: string[], { data = [] as string[], local = [] as string[] } = {}) {
  const parsed = clues.map((text): Clue => {
    const [kind, path] = text.split(" ") as [Clue["kind"] | "writes", string];
    if (kind !== "writes") return { kind, path, why: text };
    const file = { path, mayBeData: !isDisposable(path, () => true) };
    return { kind: "uses", path: dirname(path), file, why: text };
  });
  const whyForeign = (path: string) => path.startsWith("/nfs") ? "it is on nfs" : undefined;
  return directoriesOf(parsed, { data, local }, whyForeign, ADMINISTRATORS);
}

function places(...inputs: Parameters<typeof directories>): string[] {
  return directories(...inputs).map((it) => `${it.isFixed ? "fixed" : it.place} ${it.path}`);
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

Deno.test("a written file stays local without a question only if it cannot be data", () => {
  // Breaks when a file is dismissed with its directory, or is not named.
  for (
    const [file, place] of [
      ["/var/lib/misc/dnsmasq.leases", "open /var/lib/misc"],
      ["/var/log/radius/radacct/detail", "open /var/log/radius"],
      ["/var/log/records", "fixed /var/log"],
      ["/var/lib/app.db", "fixed /var/lib"],
      ["/var/lib/systemd/app/state", "fixed /var/lib/systemd"],
      ["/var/tmp/app.db", "fixed /var/tmp"],
      ["/etc/app/users.db", "fixed /etc/app"],
      ["/usr/lib/app/db", "fixed /usr/lib/app"],
      ["/app.db", "fixed /"],
      ["/var/log/app/error.log", "local /var/log/app"],
      ["/var/lib/app.pid", "local /var/lib"],
      ["/run/app/state", "local /run/app"],
    ] as const
  ) {
    assert.deepEqual(places([`writes ${file}`]), [place]);
    const local = directories([`writes ${file}`, "uses /var"], { local: [place.split(" ")[1]!] });
    assert.deepEqual(local.flatMap((it) => it.place === "local" ? it.written : []), [file]);
  }
});

Deno.test("an answer decides only its own question", () => {
  // Breaks when leaving one file behind also drops the directories beside it.
  const clues = ["writes /var/lib/app.db", "uses /var/lib/app", "writes /var/lib/misc/leases"];
  assert.deepEqual(places(clues, { local: ["/var/lib"] }), [
    "local /var/lib",
    "volume /var/lib/app",
    "open /var/lib/misc",
  ]);
  const data = ["/opt/app/files"];
  assert.equal(places(["writes /opt/app/db"], { data })[0], "open /opt/app");
  assert.equal(places(["writes /opt/app/app.log"], { data })[0], "local /opt/app");
});

Deno.test("the home of an administrator is never proposed, but the data in it are", () => {
  // Breaks when a passive node would lose SSH keys, or data beside those keys are omitted silently.
  assert.deepEqual(places(["home /srv/eve", "home /srv/ann"]), ["open /srv/ann", "local /srv/eve"]);
  assert.deepEqual(places(["writes /srv/eve/app/db/rows"]), ["volume /srv/eve/app"]);
  assert.deepEqual(places(["writes /root/app/rows"]), ["open /root/app"]);
  for (const path of ["/srv/eve", "/root", "/root/.ssh", "/srv"]) {
    assert.deepEqual(places([`writes ${path}/rows`]), [`fixed ${path}`]);
  }
});

Deno.test("sudoers names its users and groups in rules and aliases", () => {
  const { subjects, includes } = sudoersIn(`Defaults:ann !lecture
    # bob ALL=(ALL) ALL
    User_Alias STAFF = eve, \\
      %ops
    Runas_Alias DB = postgres
    joe,#1005 ALL=(carl) /usr/bin/id
    #includedir /etc/sudoers.d`);
  assert.deepEqual(subjects.filter((it) => !/^[A-Z]/.test(it)), ["eve", "%ops", "joe", "1005"]);
  assert.deepEqual(includes, ["/etc/sudoers.d"]);
});

Deno.test("a name shows a log only for a text, and a host only as a word", () => {
  for (const name of ["access.log.1", "mainlog", "error_log", "log.smbd", "app.err"]) {
    assert.deepEqual([isDisposable(name, () => true), isDisposable(name, () => false)], [
      true,
      false,
    ], name);
  }
  assert.ok(isDisposable("access.log.2.gz", () => false));
  assert.ok(isDisposable("/sys/kernel/event_log", () => assert.fail("the file was read")));
  assert.ok(!isDisposable("/var/log/logins", () => true));
  for (const name of ["rabbit@mq1", "mq1.example.org", "db_MQ1-data"]) {
    assert.ok(isNamedAfter("MQ1.example.org", name), name);
  }
  for (const name of ["mq10", "amq1", "example"]) assert.ok(!isNamedAfter("mq1.example", name));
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
  const clues = ["home /export/ann", "named /files", "uses /usr/share/nginx/html"];
  assert.deepEqual(places(clues), ["open /export/ann", "open /files", "open /usr/share/nginx"]);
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

Deno.test("settings show the use of other services", () => {
  assert.ok(
    refersTo(file("pass unix:/run/php/fpm.sock;"), { address: "/run/php/fpm.sock", port: 0 }),
  );
  assert.ok(refersTo(file("host = 127.0.0.1:3306"), { address: "*", port: 3306 }));
  assert.ok(!refersTo(file("host = 127.0.0.1:33060"), { address: "*", port: 3306 }));
});

Deno.test("the homes of later users are excepted only if all of /home was declined", () => {
  // Breaks when an answer about one home hides the unreplicated home of a later user.
  const clues = ["/home", "/home/ann", "/home/bob", "/home/eve", "/srv/dan"]
    .map((path) => ({ path, kind: "home", why: "" } as const));
  const left = (data: string[], local: string[]) =>
    homesLeftLocal(clues, { data, local }, [{ name: "eve", home: "/home/eve" }]);
  assert.deepEqual(left(["/home/ann", "/srv/dan"], ["/home"]), ["/home/bob", "/home/eve"]);
  assert.ok(!left([], ["/home/eve"]).includes("/home"));
  assert.deepEqual(left([], ["/home/ann", "/home/bob", "/srv/dan"]), ["/home", "/srv/dan"]);
  assert.deepEqual(left(["/srv/dan"], ["/home"]), ["/home"]);
  assert.deepEqual(left(["/home", "/srv/dan"], []), []);
});
