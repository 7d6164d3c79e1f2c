/** NUT's real `upsd` with its `dummy-ups` driver, in a directory and on a port of the test's own. */
import { until as poll } from "../../wait.ts";

const [UPSD, DRIVER] = ["/lib/nut/upsd", "/lib/nut/dummy-ups"];
/** The prerequisites of a test that uses {@linkcode Nut}. */
export const NUT = ["root", UPSD, DRIVER];
/** A password with every character that the protocol treats specially. */
export const PASSWORD = 'se#cret "with\\ = quotes';

/** A server with one UPS, `rack`, and one user, `bascule`. */
export class Nut {
  readonly directory = Deno.makeTempDirSync({ prefix: "bsc-nut-" });
  readonly #enter: readonly string[];
  readonly #running = new Map<string, Deno.ChildProcess>();

  /** @param enter precedes each command, to run it in a network namespace */
  constructor(host: string, port: number, enter: readonly string[] = []) {
    this.#enter = enter;
    const files = {
      "ups.conf": "pollinterval = 1\n[rack]\ndriver = dummy-ups\nport = rack.seq\n",
      "upsd.conf": `LISTEN ${host} ${port}\n`,
      "upsd.users": `[bascule]\npassword = "${PASSWORD.replace(/["\\#]/g, "\\$&")}"\n` +
        "upsmon secondary\ninstcmds = ALL\n",
      "password": `${PASSWORD}\n`,
    };
    for (const [name, text] of Object.entries(files)) {
      Deno.writeTextFileSync(`${this.directory}/${name}`, text, { mode: 0o600 });
    }
    this.set("OL", 100, 1800);
  }

  /** Changes what the UPS reports. The driver notices it within a few seconds. */
  set(status: string, charge: number | string, runtime: number | string): void {
    const path = `${this.directory}/rack.seq`;
    const text = `battery.charge: ${charge}\nbattery.runtime: ${runtime}\nups.status: ${status}\n`;
    Deno.writeTextFileSync(`${path}.new`, text);
    Deno.renameSync(`${path}.new`, path);
  }

  /** Starts the driver and the server. */
  async start(): Promise<void> {
    this.#spawn("driver", [DRIVER, "-a", "rack", "-F", "-u", "root"]);
    const hasSocket = () =>
      [...Deno.readDirSync(this.directory)].some(({ name }) => name === "dummy-ups-rack");
    await until("the driver listens", hasSocket);
    this.#spawn("upsd", [UPSD, "-F", "-u", "root"]);
  }

  /** Ends one of the two programs. */
  async stop(name: "driver" | "upsd"): Promise<void> {
    const child = this.#running.get(name);
    this.#running.delete(name);
    try {
      child?.kill("SIGKILL");
    } catch {
      // The process has already exited.
    }
    await child?.status;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.stop("upsd"), this.stop("driver")]);
    await Deno.remove(this.directory, { recursive: true });
  }

  #spawn(name: string, command: readonly string[]): void {
    const { directory } = this;
    const env = { NUT_CONFPATH: directory, NUT_STATEPATH: directory, NUT_ALTPIDPATH: directory };
    const [program, ...args] = [...this.#enter, ...command];
    const quiet = { stdin: "null", stdout: "null", stderr: "null" } as const;
    this.#running.set(name, new Deno.Command(program!, { args, env, ...quiet }).spawn());
  }
}

/** Waits for a condition, with the limits that suit these tests. */
export function until(what: string, condition: () => unknown): Promise<void> {
  return poll(what, condition, { timeout: 90_000, interval: 50 });
}
