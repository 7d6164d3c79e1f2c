/** One UPS: its readings, the login, and the command that cuts and restores its output. */
import { errorMessage } from "../../base/errors.ts";
import { pause } from "../../os/process/timers.ts";
import type { UpsReading, UpsReport } from "../../protocol/power.ts";
import type { PowerConfig, UpsConfig } from "../../config/power_types.ts";
import { Upsd, UpsdRefusal } from "./upsd.ts";
import { afterRunning } from "../../os/process/running_time.ts";

/** Milliseconds for a poll, for a command, and between two questions about a command's result. */
const TIMES = { poll: 3000, command: 10_000, tracking: 100 } as const;
/** Characters of a text that heartbeats carry. */
const MAX_TEXT_LENGTH = { status: 64, message: 200 } as const;

/** A UPS behind an upsd. Calls must not overlap. */
export class Ups {
  readonly id: string;
  readonly #ups: UpsConfig;
  readonly #config: PowerConfig;
  readonly #pollLimit: number;
  #upsd: Upsd | null = null;
  #call: AbortController | null = null;
  /** The password of the current connection, or the reason why the file could not be read. */
  #password: string | Error | undefined;
  #loginWarning: string | undefined;

  constructor(ups: UpsConfig, config: PowerConfig, pollLimit: number = TIMES.poll) {
    this.id = ups.id;
    this.#ups = ups;
    this.#config = config;
    this.#pollLimit = pollLimit;
  }

  /** Polls the UPS. It never rejects. */
  async read(): Promise<UpsReport> {
    try {
      return await this.#connected(this.#pollLimit, async (upsd) => {
        const reading = readingOf(await upsd.list("VAR", this.#ups.name));
        const warning = this.#loginWarning ?? await this.#commandWarning(upsd);
        return { reading, ...(warning !== undefined && { warning }) };
      });
    } catch (error) {
      return { error: messageOf(error) };
    }
  }

  /** Tells the UPS to cut its output and restore it with the mains. Returns why it failed, or null. */
  async powerCycle(): Promise<string | null> {
    try {
      await this.#connected(TIMES.command, async (upsd) => {
        // Without tracking, which NUT has had since 2.8.0, OK only means that the driver was told.
        await refusalOf(upsd.request("SET", "TRACKING", "ON"));
        const reply = await upsd.request("INSTCMD", this.#ups.name, this.#config.powerCycleCommand);
        let [result, , id] = reply;
        while (id !== undefined && (result === "OK" || result === "PENDING")) {
          await pause(TIMES.tracking);
          [result] = await upsd.request("GET", "TRACKING", id);
        }
        if (result !== "OK" && result !== "SUCCESS") throw new Error("upsd did not confirm it");
      });
      return null;
    } catch (error) {
      return messageOf(error);
    }
  }

  /** Ends the connection and any call in progress. A later call connects again. */
  close(): void {
    this.#call?.abort();
    this.#disconnect();
  }

  #disconnect(): void {
    this.#upsd?.close();
    this.#upsd = null;
  }

  async #connected<T>(limit: number, work: (upsd: Upsd) => Promise<T>): Promise<T> {
    const { signal } = this.#call = new AbortController();
    const cancel = afterRunning(limit, () => this.close());
    const ended = new Promise<never>((_, reject) => {
      signal.onabort = () => reject(new Error(`upsd did not reply within ${limit / 1000} s`));
    });
    try {
      return await Promise.race([ended, this.#connection(signal).then(work)]);
    } catch (error) {
      if (!(error instanceof UpsdRefusal)) this.#disconnect();
      throw error;
    } finally {
      cancel();
      this.#call = null;
    }
  }

  /** A connection takes only one password, so a changed password file needs a new connection. */
  async #connection(signal: AbortSignal): Promise<Upsd> {
    const { user, passwordFile } = this.#config;
    const password = passwordFile &&
      await readPassword(passwordFile).catch((error: Error) => error);
    signal.throwIfAborted();
    // A refused login is repeated too, because upsd.users may have been corrected.
    const isRetried = this.#loginWarning !== undefined && typeof password === "string";
    if (isRetried || String(password) !== String(this.#password)) this.#disconnect();
    if (this.#upsd !== null) return this.#upsd;
    const upsd = this.#upsd = await Upsd.connect(this.#ups.host, this.#ups.port, signal);
    this.#password = password;
    if (user === undefined || password === undefined) return upsd;
    const failure = password instanceof Error
      ? password
      : await refusalOf(logIn(upsd, user, password, this.#ups.name));
    this.#loginWarning = failure && `the login failed: ${messageOf(failure)}`;
    return upsd;
  }

  async #commandWarning(upsd: Upsd): Promise<string | undefined> {
    const { action, powerCycleCommand: command } = this.#config;
    if (action !== "power-cycle") return undefined;
    const commands = await upsd.list("CMD", this.#ups.name);
    return commands.has(command)
      ? undefined
      : `it has no command ${command.slice(0, MAX_TEXT_LENGTH.status)} (power_cycle_command)`;
  }
}

/** LOGIN checks the password, and makes a primary upsmon wait for this node before it powers off. */
async function logIn(upsd: Upsd, user: string, password: string, ups: string): Promise<void> {
  await upsd.request("USERNAME", user);
  await upsd.request("PASSWORD", password);
  await upsd.request("LOGIN", ups);
}

function refusalOf(request: Promise<unknown>): Promise<UpsdRefusal | undefined> {
  return request.then(() => undefined, (error) => {
    if (error instanceof UpsdRefusal) return error;
    throw error;
  });
}

async function readPassword(path: string): Promise<string> {
  const password = (await Deno.readTextFile(path)).replace(/\r?\n$/, "");
  if (/^[ -~]+$/.test(password)) return password;
  throw new Error(`${path} must contain one line of printable ASCII characters`);
}

function readingOf(variables: ReadonlyMap<string, string>): UpsReading {
  const status = (variables.get("ups.status") ?? "").split(/\s+/)
    .filter((flag) => /^[A-Z]+$/.test(flag));
  // A driver that is starting reports WAIT, which must not be mistaken for the return of the mains.
  if (!status.some((flag) => ["OL", "OB", "OFF", "BYPASS", "BY", "CAL", "FSD"].includes(flag))) {
    throw new Error("ups.status reports neither mains power (OL) nor battery power (OB)");
  }
  const [charge, runtime] = ["battery.charge", "battery.runtime"].map((name) =>
    /^\d{1,9}(?=\.\d*$|$)/.exec(variables.get(name)?.trim() ?? "")?.[0]
  );
  return {
    status: status.join(" ").slice(0, MAX_TEXT_LENGTH.status),
    ...(charge !== undefined && { charge: Number(charge) }),
    ...(runtime !== undefined && { runtime: Number(runtime) }),
  };
}

function messageOf(error: unknown): string {
  const message = errorMessage(error);
  return message.replace(/ \(os error \d+\)/, "").slice(0, MAX_TEXT_LENGTH.message).toWellFormed();
}
