import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { carrierSettingPath } from "../../src/resource/host/network_manager.ts";
import { gatePath, gateText } from "../../src/resource/systemd/start_gate.ts";
import { writePackage } from "../../tools/package/debian.ts";
import { NATIVE } from "../../tools/compile/build.ts";
import {
  CONFIGURATION_REFERENCE,
  configurationPage,
} from "../../tools/package/configuration_page.ts";
import { manualFiles } from "../../tools/package/content.ts";
import { manualPage } from "../../tools/package/manual_page.ts";
import { FORMATS, writeChecksums, writeServiceFiles } from "../../tools/package/formats.ts";
import { writeRpm } from "../../tools/package/rpm.ts";
import { roff } from "../../tools/package/roff.ts";
import { ROOT, textOf } from "../../tools/source_tree.ts";
import { bascule } from "../cli/program.ts";
import { releasedFile } from "../released/releases.ts";
import { sh, testWhere } from "../shell.ts";

const date = new Date("2026-01-01");

// Breaks when a purge deletes the cluster key, or the unit's ExecStart does not match the packaged
// executable.
testWhere(
  "which root dpkg",
  "dpkg installs, upgrades and purges; key and state stay",
  async (dir) => {
    const made = (version: string) => {
      const executable = new TextEncoder().encode(`#!/bin/sh\necho ${version}\n`);
      return writePackage({ version, date, architecture: NATIVE, executable }, dir);
    };
    const dpkg = (what: string) =>
      sh(
        dir,
        `dpkg --root="$PWD" --log=/dev/null --force-depends,script-chrootless,unsafe-io ${what}`,
      );
    assert.match(await dpkg(`-i ${await made("1")}`), /bascule init/);
    assert.equal(await dpkg("--verify bascule"), "");
    assert.match(await sh(dir, "cat lib/systemd/system/*"), /^ExecStart=\/usr\/bin\/bascule run$/m);
    assert.equal(await sh(dir, "stat -c %a usr usr/bin/* usr/share/man/man8/*"), "755\n755\n644\n");
    assert.match(await sh(dir, "zcat usr/share/man/man5/*"), /^\.TH BASCULE\.TOML 5 /);
    const words = (text: string) => text.trim().split(/\s+/);
    assert.deepEqual(words(await sh(dir, "LC_ALL=C ls usr/share/doc/bascule/config")), [
      "bascule-witness@.service.d",
      "bascule.schema.json",
      "bascule.toml",
      "grafana-dashboard.json",
      "prometheus-alerts-test.yml",
      "prometheus-alerts.yml",
    ]);
    assert.deepEqual(
      words(await sh(dir, "cat usr/share/bash-completion/completions/bascule")),
      words((await bascule("completions", "bash"))[1]),
    );
    const own =
      "etc/bascule/bascule.toml etc/bascule/key usr/local/bin/bascule var/lib/bascule/voter.log";
    await sh(dir, `mkdir -p usr/local/bin var/lib/bascule; touch ${own}`);
    assert.match(await dpkg(`-i ${await made("2")}`), /local\/bin\/bascule takes precedence over/);
    assert.equal(await sh(dir, "usr/bin/bascule"), "2\n");
    assert.match(await dpkg("--purge bascule"), /\/etc\/bascule was not removed/);
    assert.deepEqual(
      words(await sh(dir, "find etc usr var/lib/bascule -type f")).sort(),
      words(own),
    );
  },
);

// Breaks when a removal deletes the key or the state, a scriptlet needs more than a shell, or the
// package is unpacked beside an old agent.
testWhere(
  "which root rpmbuild /usr/share/doc/busybox-static",
  "rpm installs, upgrades and uninstalls; key and state stay",
  async (dir) => {
    const made = (version: string) => {
      const executable = new TextEncoder().encode(`#!/bin/sh\necho ${version}\n`);
      return writeRpm({ version, date, architecture: NATIVE, executable }, dir);
    };
    const rpm = (what: string) => sh(dir, `rpm --root="$PWD" --dbpath=/db --nodeps ${what} 2>&1`);
    await sh(dir, "mkdir bin; cp /bin/busybox bin/sh");
    assert.match(await rpm(`-i ${await made("1+9")}`), /bascule init/);
    assert.equal(await rpm("--verify bascule"), "");
    assert.doesNotMatch(await sh(dir, "cat usr/lib/systemd/system/*"), /usr\/local/);
    const own = "etc/bascule/bascule.toml\netc/bascule/key\nvar/lib/bascule/voter.log\n";
    await sh(dir, `mkdir -p var/lib/bascule; touch ${own.replaceAll("\n", " ")}`);
    assert.doesNotMatch(await rpm(`-U ${await made("1+10")}`), /bascule init|failed/);
    assert.equal(await sh(dir, "usr/bin/bascule"), "1+10\n");
    await sh(
      dir,
      `mkdir -p dev usr/local/bin; touch dev/null; cp ${releasedFile("6c17572.status.json")} status
      for name in awk cat sed sort timeout; do ln bin/sh bin/$name; done
      printf '#!/bin/sh\\ncat /status' >usr/local/bin/bascule; chmod +x usr/local/bin/bascule`,
    );
    await assert.rejects(rpm(`-U ${await made("1+11")}`), /serveur-b is older than 0\.6\.0/);
    assert.equal(await sh(dir, "rm usr/local/bin/bascule; usr/bin/bascule"), "1+10\n");
    assert.doesNotMatch(await rpm("-e bascule"), /failed/);
    assert.equal(await sh(dir, "find etc usr var -type f | sort"), own);
  },
);

// Breaks when the pages for developers are installed, or an installed page links to one of them.
Deno.test("the packaged manual omits the internals, and has no link to a missing file", () => {
  const files = manualFiles();
  assert.ok("docs/README.md" in files);
  assert.deepEqual(Object.keys(files).filter((path) => path.includes("internals")), []);
  const dead = Object.entries(files).flatMap(([page, text]) =>
    typeof text !== "string" ? [] : [...text.matchAll(/\]\((?!https?:)([^)#]+)/g)]
      .filter(([, to]) => !(join(dirname(page), to!) in files)).map(([, to]) => `${page}: ${to}`)
  );
  assert.deepEqual(dead, []);
  assert.match(String(files["README.md"]), /\(`CONTRIBUTING\.md` in the source code\)/);
});

testWhere("which dpkg", "sha256sum verifies the files of a release", async (dir) => {
  const release = { version: "1", date, architecture: NATIVE, executable: Uint8Array.of(1) };
  const path = await FORMATS.executable.write(release, dir);
  await writeChecksums([path, ...await writeServiceFiles(dir)], dir);
  assert.equal((await sh(dir, "sha256sum --check SHA256SUMS")).match(/: OK$/gm)?.length, 6);
});

// Breaks when an upgrade moves groups, or a removal leaves an agent without its program.
testWhere(
  "unshare -m true",
  "an upgrade restarts the agent in place, a removal stops it",
  async (dir) => {
    await Deno.writeTextFile(`${dir}/systemctl`, '#!/bin/sh\necho "asked: $*"\n', { mode: 0o755 });
    await Deno.symlink("systemctl", `${dir}/deb-systemd-invoke`);
    await Deno.symlink("systemctl", `${dir}/bascule`);
    const underSystemd = (...calls: string[]) =>
      sh(
        dir,
        `PATH=$PWD:$PATH unshare -m sh -ec 'mount -t tmpfs run /run; mkdir -p /run/systemd/system
      cd "${ROOT}/tools/package/debian"; ${calls.map((call) => `sh ${call}`).join("; ")}'`,
      );
    const said = await underSystemd(
      "prerm.sh upgrade 2",
      "postrm.sh upgrade 2",
      "postinst.sh configure 1",
    );
    assert.deepEqual(said.match(/(?<=asked: ).*/g), [
      "--system daemon-reload",
      "confine --quiet",
      "--quiet is-active bascule.service",
      "reload bascule-witness@*.service",
      "restart",
    ]);
    assert.equal(
      await underSystemd("prerm.sh remove"),
      "asked: stop bascule.service bascule-witness@*.service\nasked: confine --undo --quiet\n",
    );
    await sh(dir, "ln -sf /bin/false bascule");
    assert.match(
      await underSystemd("postinst.sh configure 1"),
      /"bascule health" shows the command/,
    );
  },
);

testWhere(
  "which groff",
  "bascule(8) lists the commands and options, and escapes roff syntax",
  async (dir) => {
    const odd = ".so \\fB'a' \"b\" `c` --d ~^ témoin";
    await Deno.writeTextFile(`${dir}/page`, `${manualPage("1", date)}.PP\n${roff(odd)}\n`);
    assert.equal(await sh(dir, "groff -man -Tutf8 -ww -z page 2>&1"), "");
    const shown = await sh(dir, "groff -man -Tutf8 -P-cbou page");
    for (
      const text of [
        odd,
        "bascule volume create [--keep-data]",
        "-c, --config FILE",
        "bascule demo",
        "EXIT STATUS",
        "bascule.toml(5)",
      ]
    ) {
      assert.ok(shown.includes(text), text);
    }
    assert.doesNotMatch(shown, /--role|config receive/);
  },
);

/** Renders bascule.toml(5) as plain text. Fails if groff prints a warning. */
async function rendered(dir: string, markdown: string): Promise<string> {
  await Deno.writeTextFile(`${dir}/page`, configurationPage(markdown, "1", date));
  assert.equal(await sh(dir, "groff -man -Tutf8 -ww -z page 2>&1"), "");
  return await sh(dir, "groff -man -Tutf8 -P-cbou page");
}

testWhere("which groff", "bascule.toml(5) has an entry for every key", async (dir) => {
  const markdown = textOf(CONFIGURATION_REFERENCE);
  const shown = await rendered(dir, markdown);
  // tests/config/manual_test.ts checks that these rows list every key that the program accepts.
  const keys = [...markdown.matchAll(/^\| `(\w+)` +\|/gm)].map(([, key]) => key);
  assert.ok(keys.length > 100, `only ${keys.length} keys were found`);
  assert.deepEqual(keys.filter((key) => !new RegExp(`^ {7}${key}( |$)`, "m").test(shown)), []);
  assert.match(shown, /^\[cluster\]$/m);
  assert.doesNotMatch(shown, /`|\]\(|\| ---|&\w+;/, "no Markdown or HTML remains");
});

testWhere("which groff", "Markdown is translated to roff without losing text", async (dir) => {
  const markdown = [
    "# Title",
    ".so A & <5 **bold `a\\b`** [page](../network/quorum.md#x) [section](#x)",
    "## The `x` table",
    "3. first\n   - nested\n4. second",
    "```toml\n.key = 'v'\n  indented\n```",
    "| key | meaning | default |\n| - | - | - |\n| `interval` | a \\| b | `1` |\n| `timeouts` | | none |",
  ].join("\n\n");
  const shown = await rendered(dir, markdown);
  assert.ok(shown.includes(".so A & <5 bold a\\b page (docs/network/quorum.md) section"), shown);
  assert.match(shown, /^THE x TABLE\n +3\. +first\s+\S +nested\s+4\. +second$/m);
  assert.match(shown, /^( +)\.key = 'v'\n\1 {2}indented$/m);
  assert.match(shown, /interval\s+a \| b\s+Default: 1\s+timeouts\s+Default: none/);
  assert.throws(() => configurationPage("![a](b.png)", "1", date), /cannot show this image/);
});

// Breaks when the package and the agent disagree on the name of the file.
Deno.test("the setting of NetworkManager is removed with the package", async () => {
  const root = await Deno.makeTempDir();
  try {
    const path = root + carrierSettingPath("web");
    await sh(root, `mkdir -p ${dirname(path)}; touch ${path} ${dirname(path)}/own.conf`);
    await sh(root, `DPKG_ROOT=${root} sh ${ROOT}/tools/package/debian/postrm.sh remove`);
    assert.equal(await sh(root, `ls ${dirname(path)}`), "own.conf\n");
  } finally {
    await Deno.remove(root, { recursive: true });
  }
});

// Breaks when the gates name a removed executable, so that systemd starts the services on any node.
Deno.test("the start gates follow a change between the package and the standalone executable", async () => {
  const root = await Deno.makeTempDir();
  try {
    const gate = root + gatePath("db.service");
    const textFor = (program: string) =>
      gateText({ main: "db.service", owner: "/var/lib/bascule", program, definition: "" });
    await sh(root, `mkdir -p ${dirname(gate)} usr/local/bin && touch usr/local/bin/bascule`);
    Deno.writeTextFileSync(gate, textFor("/usr/local/bin/bascule"));
    await sh(root, `DPKG_ROOT=${root} sh ${ROOT}/tools/package/debian/postinst.sh configure`);
    assert.equal(Deno.readTextFileSync(gate), textFor("/usr/bin/bascule"));
    await sh(root, `DPKG_ROOT=${root} sh ${ROOT}/tools/package/debian/postrm.sh remove`);
    assert.equal(Deno.readTextFileSync(gate), textFor("/usr/local/bin/bascule"));
  } finally {
    await Deno.remove(root, { recursive: true });
  }
});
