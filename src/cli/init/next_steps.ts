/** The commands to run after `init`. The indented lines can be pasted into a shell. */
import { DEFAULT_CONFIG_FILE } from "../../config/file.ts";
import type { Config, NodeConfig, VolumeConfig } from "../../config/types.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { addressesOf } from "../../admin/own_addresses.ts";
import { shellLine } from "../../base/quote.ts";
import { nodeOfHost } from "../../config/selection.ts";
import { inspectLocalDisk } from "../add/local_disk.ts";

const UNIT_FOLDERS = ["/etc/systemd/system", "/lib/systemd/system"];

/** Lists the steps that set up a new cluster. `here` is the local node, if this machine is one. */
export function nextSteps(config: Config, here: NodeConfig | undefined): string[] {
  const draft = here === undefined ? [config.file] : [];
  const title = here === undefined
    ? "This machine is not a node. To set up all nodes, with a new key of their own, run"
    : "To set up all nodes, run on this machine";
  const filled = config.volumes.flatMap((volume) => {
    const content = contentHere(volume, here);
    return content ? [{ name: volume.name, content }] : [];
  });
  return section(title, [
    ...(here === undefined ? [] : hostnameSteps(config, here)),
    ...config.nodes.filter((node) => node !== here).map((node) =>
      `ssh-copy-id ${
        addressesOf(node)[0] ?? node.name
      }  # skip this if you can already log in with an ssh key`
    ),
    ...filled.map(({ name, content }) =>
      `# The disk contains ${content}, which becomes the initial content of volume ${name}.`
    ),
    bascule(
      config,
      "apply",
      ...draft,
      ...filled.flatMap(({ name }) => ["--adopt", `${name}=${here!.name}`]),
    ),
  ]);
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
  return hasUnit ? "systemctl enable --now bascule && bascule confine" : bascule(config, "run");
}
