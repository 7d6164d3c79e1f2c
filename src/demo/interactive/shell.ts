/**
 * The shell of the interactive demo. Scripts at the front of its PATH direct `bascule` to a node, and
 * stand in for the system commands that remedies name, which must not reach the real machine.
 */
import { shellLine, shellQuote } from "../../base/quote.ts";
import { DEMO_MACHINE } from "../../os/demo_machine.ts";
import { identityOf } from "../../os/process/process.ts";
import { selfCommand } from "../../os/process/self.ts";
import { GROUP } from "../configuration.ts";
import { type NodeName, NODES } from "../network.ts";
import { partCommand, type Site } from "./site.ts";

function preamble(site: Site): string {
  return `#!/bin/sh
site=${shellQuote(site.directory)}
PATH=$site/bin:$PATH
node=\${DEMO_NODE:-$(cat "$site/current")}
fail() { echo "demo: $*" >&2; exit 1; }
check() {
  case $node in ${NODES.join("|")}) ;; *) fail 'specify one of the nodes ${
    NODES.join(", ")
  }' ;; esac
  [ -e "$site/$node/boot_id" ] || fail "$node is powered off. Run \\"demo power-on $node\\""
}
`;
}

function scripts(): Record<string, string> {
  const remote = `fail 'the demo has no ssh. To run a command on a node, use "on NODE COMMAND".' \\
  'To change the configuration, edit $BASCULE_CONFIG and run "bascule config push"'`;
  const power = `fail 'use "demo power-off NODE" and "demo power-on NODE"'`;
  return {
    bascule: `previous= command=
for word; do
  case $previous in
    --node) node=$word ;;
    -c|--config|--state-dir|--runtime-dir) ;;
    *) case $word in
      --node=*) node=\${word#*=} ;;
      -h|--help) command=help ;;
      -*) ;;
      *) command=\${command:-$word} ;;
    esac ;;
  esac
  previous=$word
done
case $command in
  help|"") exec ${shellLine(...selfCommand())} "$@" ;;
  apply|update) ${remote} ;;
  rehearse) fail 'a rehearsal needs root and a mounted volume, which the demo does not have.' \\
    'To test a real switchover, run "bascule move ${GROUP} NODE"' ;;
  demo) fail 'a demo is already running. Run "demo help"' ;;
esac
check
export ${DEMO_MACHINE}="$site/$node" BASCULE_CONFIG="$site/bascule.toml" BASCULE_LOCAL_NODE="$node"
export BASCULE_PATHS_STATE="$site/$node/state" BASCULE_PATHS_RUNTIME="$site/$node/run"
exec ${shellLine(...selfCommand())} "$@"`,
    demo: `exec ${shellLine(...partCommand("control"))} "$site" "$@"`,
    on: `node=$1; check; shift
[ $# -gt 0 ] || exec demo use "$node"
export DEMO_NODE="$node"
exec "$@"`,
    systemctl: `[ "$1" != --no-pager ] || shift
[ "$1" != --lines=0 ] || shift
case $#:$1:\${2%.service} in
  2:start:bascule|2:stop:bascule|2:restart:bascule|2:reload:bascule|2:status:bascule) ;;
  *) fail 'this shell supports only "systemctl start|stop|restart|reload|status bascule"' ;;
esac
check
exec demo "agent-$1" "\${BASCULE_LOCAL_NODE:-$node}"`,
    journalctl: `check
case " $* " in *" -f"*|*" --follow "*) exec tail -f "$site/$node/agent.log" ;; esac
exec cat "$site/$node/agent.log"`,
    sudo: "fail 'the demo needs no privileges. Run the command without sudo'",
    ssh: remote,
    scp: remote,
    reboot: power,
    poweroff: power,
    shutdown: power,
    halt: power,
  };
}

export function writeScripts(site: Site): void {
  const bin = `${site.directory}/bin`;
  Deno.mkdirSync(bin);
  for (const [name, text] of Object.entries(scripts())) {
    Deno.writeTextFileSync(`${bin}/${name}`, `${preamble(site)}${text}\n`, { mode: 0o700 });
  }
  selectNode(site, "node1");
  try {
    new Deno.Command(`${bin}/on`).outputSync();
  } catch (cause) {
    const fix = "Set TMPDIR to a directory that is not mounted with noexec";
    throw new Error(`programs cannot be run from ${bin}. ${fix}`, { cause });
  }
}

/** Sets the node on which the commands of the shell run. */
export function selectNode({ directory }: Site, node: NodeName): void {
  Deno.writeTextFileSync(`${directory}/next`, node);
  Deno.renameSync(`${directory}/next`, `${directory}/current`);
}

/** The command line that runs bascule on a node. */
export function commandOn(site: Site, node: NodeName, ...words: string[]): string[] {
  return [`${site.directory}/bin/on`, node, "bascule", ...words];
}

/** Runs the shell to its end. It skips the user's startup files, which might reorder the PATH. */
export async function runShell(site: Site): Promise<void> {
  const { directory } = site;
  const { PATH, no_proxy } = Deno.env.toObject();
  const script = `export PS1='demo@$(cat "$DEMO_DIRECTORY/current")$ '
unset ENV BASH_ENV PROMPT_COMMAND BASCULE_LOCAL_NODE
command -v bash >/dev/null && exec bash --norc
exec sh`;
  const shell = new Deno.Command("sh", {
    args: ["-c", script],
    env: {
      PATH: `${directory}/bin:${PATH}`,
      DEMO_DIRECTORY: directory,
      BASCULE_CONFIG: site.configuration,
      WEB: site.webUrl,
      DASHBOARD: site.dashboardUrl,
      HISTFILE: "",
      no_proxy: no_proxy === "*" ? no_proxy : [no_proxy, site.front].filter(Boolean).join(","),
    },
  }).spawn();
  const identity = identityOf(shell.pid);
  if (identity) Deno.writeTextFileSync(`${directory}/shell.json`, JSON.stringify(identity));
  await shell.status;
}
