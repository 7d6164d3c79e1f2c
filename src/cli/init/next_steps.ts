/** What is left to type after `init`, machine by machine; a shell takes the indented lines as they are. */
import { DEFAULT_CONFIG_FILE } from "../../config/load.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { statIfThere } from "../new_file.ts";
import { nodeOfHost } from "../options.ts";
import { addressesOf } from "../own_addresses.ts";
import { shellLine } from "../shell_line.ts";
import { lookAtDisk } from "./own_disk.ts";

const UNIT_FOLDERS = ["/etc/systemd/system", "/lib/systemd/system"];

/** For all nodes of a new cluster. `here`: the one that this machine is, if any. */
export function nextSteps(config: Config, here: NodeConfig | undefined): string[] {
  const others = config.nodes.filter((node) => node !== here);
  const steps = (node: NodeConfig) =>
    node.witness ? [bascule(config, "init", "--witness")] : serverSteps(config, node, here);
  return [
    ...section("Here, when bascule is installed on all nodes", copySteps(config, others)),
    ...config.nodes.flatMap((node) =>
      section(`On ${node.name}${node === here ? ", this machine" : ""}`, steps(node))
    ),
    ...section("Groups start when each node has been heard once", [bascule(config, "status")]),
  ];
}

/** For the machine that `init --witness` ran on. */
export function witnessSteps(config: Config, here: NodeConfig): string[] {
  return section("To let it vote", [...naming(config, here), start(config)]);
}

function section(title: string, commands: readonly string[]): string[] {
  return ["", `${title}:`, ...commands.map((command) => `  ${command}`)];
}

function bascule({ file }: Config, ...words: string[]): string {
  return shellLine("bascule", ...words, ...(file === DEFAULT_CONFIG_FILE ? [] : ["-c", file]));
}

function copySteps(config: Config, others: readonly NodeConfig[]): string[] {
  return [
    "# Without ssh, bring file and key to the same place on each in another way.",
    ...others.map((node) =>
      `ssh-copy-id ${addressesOf(node)[0]}  # unless a key lets you in already`
    ),
    bascule(config, "config", "push", "--copy"),
  ];
}

function serverSteps(config: Config, node: NodeConfig, here: NodeConfig | undefined): string[] {
  const resources = config.groups.filter(({ candidates }) => candidates.includes(node.name))
    .flatMap((group) => group.resources);
  return [
    ...(node === here ? naming(config, node) : []),
    ...resources.flatMap((each) => {
      if (each.kind === "mount") return [shellLine("mkdir", "-p", each.path)];
      return each.kind === "systemd" ? [shellLine("systemctl", "disable", "--now", each.unit)] : [];
    }),
    bascule(config, "check", "--host"),
    ...volumeSteps(config, node, here),
    start(config),
  ];
}

/** The volume begins on the disk that was looked at, and no step formats one that was not. */
function volumeSteps(config: Config, node: NodeConfig, here: NodeConfig | undefined): string[] {
  return config.volumes.flatMap(({ name, size, device, replicas }) => {
    const own = replicas.find((replica) => replica.node === node.name);
    if (own === undefined) return [];
    const create = (...more: string[]) => bascule(config, "volume", "create", ...more, name);
    const first = replicas.find((replica) => replica.node === here?.name) ?? replicas[0];
    if (own !== first) return [create()];
    const content = node === here ? lookAtDisk(own.disk)?.content : undefined;
    if (content) {
      return [`# The disk holds ${content}: the volume begins with that.`, create("--keep-data")];
    }
    if (device === undefined) return [create()];
    const isNewFile = node === here && !own.disk.startsWith("/dev/") && !statIfThere(own.disk);
    const format = shellLine("mkfs.ext4", own.disk, `${size / 1024}k`);
    const isEmpty = content === null || isNewFile;
    return [
      isEmpty ? format : `# Only if the disk holds nothing: ${format.replaceAll("\n", "\n  # ")}`,
      create("--keep-data"),
    ];
  });
}

function naming({ nodes }: Config, here: NodeConfig): string[] {
  if (nodeOfHost(nodes, Deno.hostname()) === here) return [];
  return [
    `hostnamectl set-hostname ${here.name}  # or give bascule --node ${here.name}, in its unit too`,
  ];
}

function start(config: Config): string {
  const hasUnit = config.file === DEFAULT_CONFIG_FILE &&
    UNIT_FOLDERS.some((folder) => statIfThere(`${folder}/bascule.service`));
  return hasUnit ? "systemctl enable --now bascule" : bascule(config, "run");
}
