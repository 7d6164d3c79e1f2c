/** Keeps an adopted guest from booting on a node that cannot give it its own firmware state. */
import type { XmlElement } from "@rgrove/parse-xml";
import type { VmResource } from "../../config/types.ts";
import type { ResourceContext } from "../kind.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { Archive, guestDirectory } from "./firmware/archive.ts";
import { fileStore, type Store } from "./firmware/store.ts";
import { contentText, hostFilesOf } from "./firmware_paths.ts";
import { adoptionOf, originOf } from "./marks.ts";

/** An empty placeholder for the replicated store, which only the active node can read. */
const OUT_OF_REACH: Store = {
  title: "the replicated state",
  read: () => Promise.resolve(""),
  write: () => Promise.reject(new Error("the group is not running on this node")),
};

/** Checks whether this node has access to the firmware state of an adopted guest. */
export class AdoptedState {
  readonly #config: VmResource;
  readonly #context: ResourceContext;

  constructor(config: VmResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
  }

  /** Rejects if the guest must not boot. A blank TPM would be replicated, and replace the real one. */
  async check(domain: XmlElement, archive: Archive, signal: AbortSignal): Promise<void> {
    const refusal = await this.#refusal(domain, archive, signal);
    if (refusal === null) return;
    if (await this.#sighting.read(signal)) await this.#sighting.write("", signal);
    throw refusal;
  }

  /**
   * Predicts the result of {@linkcode check} without reading the replicated store. The store holds
   * the state once another node has run the guest. This node records that observation in a file, so
   * that the prediction also works while the group is stopped.
   */
  async predict(domain: XmlElement, signal: AbortSignal): Promise<void> {
    const [{ state }, adoption] = [this.#config, adoptionOf(domain)];
    const archive = new Archive(this.#directory, state && OUT_OF_REACH, adoption);
    const refusal = await this.#refusal(domain, archive, signal);
    const sighting = JSON.stringify({ adoption, state });
    if (refusal === null || await this.#sighting.read(signal) === sighting) return;
    if (state === undefined || !this.#context.runsElsewhere?.()) throw refusal;
    // The next check repeats a write that has failed.
    await this.#sighting.write(sighting, signal).catch(() => {});
  }

  get #directory(): string {
    return guestDirectory(this.#context.storage!.paths.state, this.#config.name);
  }

  get #sighting(): Store {
    return fileStore(`${this.#directory}/replicated.json`);
  }

  async #refusal(domain: XmlElement, archive: Archive, signal: AbortSignal) {
    const [{ state, xml }, { node, mounts = [] }] = [this.#config, this.#context];
    const origin = originOf(domain);
    if (origin === undefined) return null;
    // Most guests boot with default variables, which do no harm unless they are replicated.
    const files = (await hostFilesOf(domain, mounts))
      .filter(({ what }) => state !== undefined || what === "TPM state");
    if (files.length === 0 || await archive.hasRecord(signal)) return null;
    const isOrigin = [node, Deno.hostname()].includes(origin);
    if (isOrigin && await archive.hasLocally(files.map(({ path }) => path), signal)) return null;
    const fix = state
      ? "Start the group on that host once"
      : "Set state while it runs on that host";
    return new MissingPrerequisite(
      `only ${origin}, where the guest was adopted, has its ${contentText(files)}. ${fix}, or ` +
        `remove <bascule:adopted> from ${xml} to boot with the state that ${node} has, which may ` +
        "be blank",
    );
  }
}
