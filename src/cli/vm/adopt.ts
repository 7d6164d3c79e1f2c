/**
 * `bascule vm adopt`: converts a persistent libvirt domain into the XML file of a `vm` resource.
 *
 * The original is saved first, and the domain is undefined last. An interrupted command therefore
 * loses nothing, and can be repeated.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import { basename, resolve } from "node:path";
import { defaultXml, isDomainName } from "../../config/groups/vm_resource.ts";
import { loadConfig } from "../../config/load.ts";
import { DEFAULT_PATHS } from "../../config/values/default_paths.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { withLastingTpm } from "../../resource/vm/definition.ts";
import { guestDirectory } from "../../resource/vm/firmware/archive.ts";
import { ifMissing, putFile } from "../../resource/vm/firmware/files.ts";
import { withOrigin } from "../../resource/vm/marks.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { type GlobalOptions, yesOption } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { type Adoption, nextSteps, planLines } from "./adoption_text.ts";
import { inspectDomain, undefine } from "../../admin/persistent_domain.ts";
import { confirm } from "../base/terminal.ts";

/** How long libvirt may take for each phase, in milliseconds. */
const TIMEOUT_MS = 120_000;

export const vmAdoptCommand = defineCommand(
  "adopt",
  message`Convert a libvirt domain that is shut off into the XML file of a vm resource.`,
  object({
    domain: argument(string({ metavar: "DOMAIN" }), {
      description: message`The name of the domain on the local host.`,
    }),
    xml: optional(option("--xml", path({ metavar: "FILE" }), {
      description:
        message`The file to create. Default: that of the configured resource, or /etc/bascule/DOMAIN.xml.`,
    })),
    dryRun: optional(option("--dry-run", {
      description: message`Show the plan and change nothing.`,
    })),
    yes: yesOption,
  }),
  runAdopt,
);

interface AdoptOptions extends GlobalOptions {
  readonly domain: string;
  readonly xml: string | undefined;
  readonly dryRun: boolean | undefined;
  readonly yes: boolean | undefined;
}

async function runAdopt(options: AdoptOptions): Promise<number> {
  const fail = ({ message }: Error) => {
    throw new CommandError(`cannot adopt ${options.domain}: ${message}`);
  };
  const plan = await planOf(options).catch(fail);
  for (const line of planLines(plan)) printLine(line);
  if (options.dryRun) return EXIT.done;
  confirm(`Adopt ${plan.name}?`, options.yes === true);
  // The domain may have been started or edited while the question was open.
  const current = { ...await planOf(options).catch(fail), backup: plan.backup };
  await carryOut(current).catch(fail);
  for (const line of nextSteps(current)) printLine(line);
  return EXIT.done;
}

async function planOf(options: AdoptOptions): Promise<Adoption> {
  const { domain: name } = options;
  if (!isDomainName(name)) {
    throw new Error(
      'a name can have up to 64 letters, digits, "_", "." and "-", and must not be a number. ' +
        'Rename the domain with "virsh domrename"',
    );
  }
  // A domain can be adopted before the cluster is configured.
  const { config } = loadConfig(options.config, options.paths);
  const resource = config?.groups.flatMap(({ resources }) => resources)
    .filter((each) => each.kind === "vm").find((each) => each.name === name);
  const xml = resolve(options.xml ?? resource?.xml ?? defaultXml(name));
  if (xml.startsWith("/etc/libvirt/")) {
    throw new Error(`${xml} is in a directory of libvirt. Specify another file with --xml`);
  }
  const original = await withTimeout(TIMEOUT_MS, (signal) => inspectDomain(name, signal));
  const lasting = await withLastingTpm(original.text);
  const host = options.node ?? Deno.hostname();
  const contents = original.files.map(({ bytes }) => bytes);
  const text = contents.length === 0 ? lasting : await withOrigin(lasting, host, contents);
  if ((await Deno.readTextFile(xml).catch(ifMissing) ?? text) !== text) {
    throw new Error(`${xml} already exists. Move it away, or specify another file with --xml`);
  }
  const state = config?.paths.state ?? options.paths.state ?? DEFAULT_PATHS.state;
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  const backup = `${guestDirectory(state, name)}/original-${time}`;
  return { name, host, original, xml, text, backup };
}

async function carryOut(plan: Adoption): Promise<void> {
  const { name, original, xml, text, backup } = plan;
  const encoder = new TextEncoder();
  await Deno.mkdir(backup, { recursive: true, mode: 0o700 });
  await putFile(`${backup}/domain.xml`, encoder.encode(original.text));
  await putFile(`${backup}/plan.txt`, encoder.encode(`${planLines(plan).join("\n")}\n`));
  for (const { path, bytes } of original.files) await putFile(`${backup}/${basename(path)}`, bytes);
  await Deno.mkdir(resolve(xml, ".."), { recursive: true });
  await putFile(xml, encoder.encode(text));
  await withTimeout(TIMEOUT_MS, (signal) => undefine(name, original, signal));
}
