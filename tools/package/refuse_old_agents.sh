# The new executable has not been unpacked, so the installed one, of any release, asks the agents.
# This is the rule of src/status/health/old_agents.ts. An agent that does not answer is no obstacle.
nodes_with_old_agents() {
  timeout -k 2 15 "$@" </dev/null 2>/dev/null | awk -F '"' '
    /^  "/ { section = $2 }
    /^  "node":/ { self = $4 }
    section != "nodes" { next }
    /^      "name":/ { name = $4 }
    /^      "state":/ { is_reachable = $4 != "offline" }
    /^      "config": "/ { was_heard = 1 }
    /^      "version":/ { has_version = knows_versions = 1 }
    /^    [}]/ {
      if (is_reachable && was_heard && !has_version) old = old name "\n"
      is_reachable = was_heard = has_version = 0
    }
    /^  []]/ { printf("%s", knows_versions ? old : self "\n") }'
}

refuse_old_agents() {
  program=/usr/local/bin/bascule
  [ -x "$program" ] || program=/usr/bin/bascule
  [ -x "$program" ] || return 0
  old_nodes=$(
    nodes_with_old_agents "$program" status --json
    # The configuration file may be unreadable, and the witness of another cluster has its own.
    for socket in /run/bascule/agent.sock /run/bascule-witness/*/agent.sock; do
      [ -S "$socket" ] || continue
      nodes_with_old_agents "$program" status --json --runtime-dir "$(dirname "$socket")"
    done
  )
  [ -n "$old_nodes" ] || return 0
  echo "$old_nodes" | sort -u | sed 's/.*/bascule: the agent on & is older than 0.6.0./' >&2
  echo "bascule: this package was not installed, because it does not work with such an agent." >&2
  echo "Upgrade every node to 0.6.0 first, and restart its agent." >&2
  return 1
}
