/** Observes the other clients of a service while a test waits for its answer. */
import { addressKey } from "../../base/connection_key.ts";
import { listeningSockets } from "../../os/net/listeners.ts";
import { transfersOn } from "../../os/net/tcp_sockets.ts";
import { hasServed, serviceAddresses, type Traffic } from "./traffic.ts";

/** The share of the timeout after which the watch begins. A service that answers costs no reading. */
const DELAY_SHARE = 0.1;

/** The watch of one test. */
export class ClientWatch implements Disposable {
  readonly #address: string;
  readonly #port: number;
  readonly #timer: ReturnType<typeof setTimeout>;
  #before: Promise<Traffic | null> | undefined;

  constructor({ address, port }: { address: string; port: number }, timeout: number) {
    [this.#address, this.#port] = [address, port];
    this.#timer = setTimeout(() => this.#before = this.#read(), DELAY_SHARE * timeout);
  }

  /** Whether a client has been served meanwhile. It is false if the kernel cannot tell. Never rejects. */
  async hasServed(ownPort: number | undefined, virtual: readonly string[]): Promise<boolean> {
    const before = await this.#before;
    const after = before && await this.#read();
    if (!after) return false;
    const bound = [...(await listeningSockets(["tcp"])).values()]
      .filter(({ address, port }) => port === this.#port && address !== "*")
      .map(({ address }) => addressKey(address));
    const own = [...virtual, "127.0.0.1", "::1"].map(addressKey);
    return hasServed(
      before,
      after,
      ownPort,
      serviceAddresses(addressKey(this.#address), own, bound),
    );
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
  }

  #read(): Promise<Traffic | null> {
    return transfersOn(this.#port).catch(() => null);
  }
}
