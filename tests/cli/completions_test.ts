/** Tests tab completion with the built executable in a real shell. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { configNamedIn } from "../../src/cli/base/names.ts";
import { SAMPLE } from "../config/sample.ts";
import { basculeExecutable } from "../executable.ts";
import { testWith } from "../needs.ts";

/**
 * Loads the completion script as documented. For each input line, it then calls the completion
 * function as bash would for a Tab at the end of that line, and prints COMPREPLY.
 */
const TAB = `
set -u
source <(bascule completions bash)
read -ra registered <<<"$(complete -p bascule)"
for ((i = 0; i < \${#registered[@]}; i++)); do
  [[ \${registered[i]} == -F ]] && complete_it=\${registered[i + 1]}
done
while IFS= read -r COMP_LINE; do
  COMP_POINT=\${#COMP_LINE}
  read -ra COMP_WORDS <<<"$COMP_LINE"
  [[ $COMP_LINE == *" " ]] && COMP_WORDS+=("")
  COMP_CWORD=$((\${#COMP_WORDS[@]} - 1))
  COMPREPLY=()
  "$complete_it" bascule "\${COMP_WORDS[COMP_CWORD]}" "\${COMP_WORDS[COMP_CWORD - 1]}"
  echo "\${COMPREPLY[*]}"
done
`;

testWith("cc")("bash completes commands, options, and names of the configuration", async () => {
  const executable = await basculeExecutable();
  const folder = await Deno.makeTempDir({ prefix: "bascule-tab-" });
  try {
    const file = `${folder}/bascule.toml`;
    await Deno.writeTextFile(file, SAMPLE);
    const expected: [string, string[]][] = [
      ["bascule mai", ["maintenance"]],
      [`bascule -c ${file} st`, ["standby", "start", "status", "stop"]],
      [`bascule -c ${file} --node `, ["a", "b", "w"]],
      ["bascule maintenance o", ["off", "on"]],
      ["bascule status --j", ["--json"]],
      [`bascule -c ${file} cleanup `, ["web"]],
      [`bascule -c ${file} status w`, ["web"]],
      ["bascule explain --rule resource-bac", ["resource-back"]],
      ["bascule explain slow-vo", ["slow-votes"]],
      [`bascule -c ${file} explain w`, ["web"]],
      [`bascule -c ${file} move web `, ["a", "b", "w"]],
      [`bascule --config ${file} volume verify `, ["data", "logs"]],
      [`bascule -c ${file} volume status l`, ["logs"]],
      [`bascule -c ${folder}/none.toml cleanup `, []],
    ];
    const shell = new Deno.Command("bash", {
      args: ["--norc", "--noprofile", "-c", TAB],
      env: { PATH: `${dirname(executable)}:${Deno.env.get("PATH")}` },
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const writer = shell.stdin.getWriter();
    await writer.write(new TextEncoder().encode(expected.map(([line]) => line + "\n").join("")));
    await writer.close();
    const { stdout, stderr } = await shell.output();
    const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
    const got = decode(stdout).split("\n").slice(0, -1).map((line) =>
      line.split(/\s+/).filter((word) => word !== "" && !word.startsWith("-") || word === "--json")
        .sort()
    );
    assert.equal(decode(stderr), "");
    assert.deepEqual(got, expected.map(([, words]) => words));
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("completion finds the configuration file in an incomplete command line", () => {
  assert.equal(configNamedIn(["move", "-c", "x.toml", "web"]), "x.toml");
  assert.equal(configNamedIn(["--config=y.toml", "move", ""]), "y.toml");
  assert.equal(configNamedIn(["move", "-c", ""]), "/etc/bascule/bascule.toml");
});
