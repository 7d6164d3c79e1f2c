/** The commands to run on each node after `init`. The indented lines can be pasted into a shell. */
import { DEFAULT_CONFIG_FILE } from "../../config/file.ts";
import type { Config, NodeConfig, VolumeConfig } from "../../config/types.ts";
import { statIfExists } from "../base/file_errors.ts";
import { nodeOfHost } from "../base/options.ts";
import { addressesOf } from "../base/own_addresses.ts";
import { shellLine } from "../../base/quote.ts";
import { inspectLocalDisk } from "./own_disk.ts";

const UNIT_FOLDERS = ["/etc/systemd/system", "/lib/systemd/system"];

/**
 * Lists the steps for all nodes of a new cluster. `here` is the local node, if this machine is one.
 */
export function nextSteps(config: Config, here: NodeConfig | undefined): string[] {
  const others = config.nodes.filter((node) => node !== here);
  const steps = (node: NodeConfig) =>
    node.witness ? [bascule(config, "init", "--witness")] : serverSteps(config, node, here);
  return [
    ...section(
      "On this machine, after bascule is installed on all nodes",
      copySteps(config, others),
    ),
    ...config.nodes.flatMap((node) =>
      section(`On ${node.name}${node === here ? ", this machine" : ""}`, steps(node))
    ),
    ...section("On one server, after all agents have started", [
      ...formatSteps(config, here),
      bascule(config, "status"),
    ]),
  ];
}

/** Lists the steps for the machine on which `init --witness` was run. */
export function witnessSteps(config: Config, here: NodeConfig): string[] {
  return section("To start the witness", [...hostnameSteps(config, here), start(config)]);
}

function section(title: string, commands: readonly string[]): string[] {
  return ["", `${title}:`, ...commands.map((command) => `  ${command}`)];
}

function bascule({ file }: Config, ...words: string[]): string {
  return shellLine("bascule", ...words, ...(file === DEFAULT_CONFIG_FILE ? [] : ["-c", file]));
}

function copySteps(config: Config, others: readonly NodeConfig[]): string[] {
  return [
    "# Without ssh, copy the configuration file and the key file to the same paths on each node.",
    ...others.map((node) =>
      `ssh-copy-id ${addressesOf(node)[0]}  # skip this if you can already log in with an ssh key`
    ),
    bascule(config, "config", "push", "--copy"),
  ];
}

function serverSteps(config: Config, node: NodeConfig, here: NodeConfig | undefined): string[] {
  const resources = config.groups.filter(({ candidates }) => candidates.includes(node.name))
    .flatMap((group) => group.resources);
  return [
    ...(node === here ? hostnameSteps(config, node) : []),
    ...resources.flatMap((each) => {
      if (each.kind === "mount") return [shellLine("mkdir", "-p", each.path)];
      return each.kind === "systemd" ? [shellLine("systemctl", "disable", "--now", each.unit)] : [];
    }),
    bascule(config, "check", "--host"),
    ...volumeSteps(config, node, here),
    start(config),
  ];
}

/**
 * Adds `--keep-data` if the local disk holds data. The disks of other nodes cannot be inspected,
 * but `volume create` refuses to overwrite their data.
 */
function volumeSteps(config: Config, node: NodeConfig, here: NodeConfig | undefined): string[] {
  return config.volumes.flatMap((volume) => {
    if (!volume.replicas.some((replica) => replica.node === node.name)) return [];
    const create = (...more: string[]) => bascule(config, "volume", "create", ...more, volume.name);
    const content = node === here && contentHere(volume, here);
    if (!content) return [create()];
    return [
      `# The disk contains ${content}, which becomes the initial content of the volume.`,
      create("--keep-data"),
    ];
  });
}

function formatSteps(config: Config, here: NodeConfig | undefined): string[] {
  const isMounted = config.groups.some(({ resources }) =>
    resources.some(({ kind }) => kind === "mount")
  );
  return config.volumes.filter((volume) => isMounted && !contentHere(volume, here))
    .map(({ name }) => bascule(config, "volume", "format", name, "--type", "ext4"));
}

function contentHere({ replicas }: VolumeConfig, here: NodeConfig | undefined) {
  const own = replicas.find(({ node }) => node === here?.name);
  return own && inspectLocalDisk(own.disk)?.content;
}

function hostnameSteps({ nodes }: Config, here: NodeConfig): string[] {
  if (nodeOfHost(nodes, Deno.hostname()) === here) return [];
  return [
    `hostnamectl set-hostname ${here.name}  # or add --node ${here.name} to every bascule command and to the unit`,
  ];
}

function start(config: Config): string {
  const hasUnit = config.file === DEFAULT_CONFIG_FILE &&
    UNIT_FOLDERS.some((folder) => statIfExists(`${folder}/bascule.service`));
  return hasUnit ? "systemctl enable --now bascule" : bascule(config, "run");
}
