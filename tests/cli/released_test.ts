/** The commands, options and configuration keys of released commits stay valid. */
import assert from "node:assert/strict";
import type { Usage } from "@optique/core/usage";
import { loadCommands } from "../../src/cli/commands.ts";
import { globalOptions } from "../../src/cli/base/options.ts";
import { configOf } from "../config/sample.ts";
import { LAST_RELEASE, releasedFile, RELEASES } from "../released/releases.ts";

const commands = await loadCommands();

/** Matches the commands that the parser library provides, which have no entry in `commands`. */
const BUILT_IN = /^(help|completions)( |$)/;

/** Each command as `volume create`, and each of its options as `volume create --force`. */
function offered(usage: Usage, words: readonly string[] = []): string[] {
  let path = words;
  return usage.flatMap((term): string[] => {
    if (term.type === "command") return [(path = [...path, term.name]).join(" ")];
    if (term.type === "option") return term.names.map((name) => [...path, name].join(" "));
    if (term.type === "exclusive") return term.terms.flatMap((each) => offered(each, path));
    return "terms" in term ? offered(term.terms, path) : [];
  });
}

/** Lists the commands and options in the synopses of a help text, except for the global options. */
function promised(help: string): string[] {
  const globals = offered(globalOptions.usage);
  const synopses = help.matchAll(/^(?:Usage:| {6}) bascule ([a-z].*(?:\n {7}(?!bascule ).*)*)/gm);
  return [...synopses].flatMap(([, synopsis]) => {
    const [, family, members] = /^(\S+) \((.*)\)/s.exec(synopsis!) ?? [];
    const lines = members?.split(/\s\|\s+/).map((member) => `${family} ${member}`) ?? [synopsis!];
    return lines.flatMap((line) => {
      const command = /^[a-z][a-z-]*( [a-z][a-z-]*(?=\s|$))?/.exec(line)![0];
      const options = line.match(/(?<![\w-])--?[a-z][a-z-]*/g) ?? [];
      const own = options.filter((option) => !globals.includes(option));
      return [command, ...own.map((option) => `${command} ${option}`)];
    });
  }).filter((each) => !BUILT_IN.test(each));
}

// That release has every command and option of the earlier ones.
Deno.test(`the commands and options of ${LAST_RELEASE} still exist`, () => {
  const now = commands.flatMap(({ usage }) => offered(usage));
  const then = promised(Deno.readTextFileSync(releasedFile(`${LAST_RELEASE}.help`)));
  assert.ok(then.includes("volume create --keep-data") && then.includes("events -f"));
  assert.deepEqual(then.filter((each) => !now.includes(each)), []);
});

for (const release of RELEASES) {
  Deno.test(`the sample configuration of ${release} is still valid`, () => {
    const { groups, volumes } = configOf(Deno.readTextFileSync(releasedFile(`${release}.toml`)));
    assert.ok(groups.length > 0 && volumes.length > 0);
  });
}

// Breaks when a command is listed under a wrong name, so that it loads all the others as well.
Deno.test("the name of a command loads only that command", async () => {
  const nameOf = ({ usage }: (typeof commands)[number]) => (usage[0] as { name: string }).name;
  for (const name of commands.map(nameOf)) {
    assert.deepEqual((await loadCommands(["-c", "file", name])).map(nameOf), [name]);
  }
});
