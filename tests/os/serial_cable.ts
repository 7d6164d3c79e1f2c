/** A simulated serial cable, which `serial_cable.py` builds from two pseudoterminals. */
export class SerialCable {
  /** Path of each end. */
  readonly ends: readonly [string, string];
  readonly #child: Deno.ChildProcess;

  private constructor(child: Deno.ChildProcess, ends: readonly [string, string]) {
    this.#child = child;
    this.ends = ends;
  }

  static async lay(): Promise<SerialCable> {
    const program = new URL("serial_cable.py", import.meta.url).pathname;
    const child = new Deno.Command("python3", { args: [program], stdin: "piped", stdout: "piped" })
      .spawn();
    const reader = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
    let said = "";
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      said += read.value;
      if (said.endsWith("\n")) break;
    }
    await reader.cancel();
    const [one, other] = said.trim().split(" ");
    if (!one || !other) throw new Error("python3 gives no pseudoterminals");
    return new SerialCable(child, [one, other]);
  }

  async remove(): Promise<void> {
    await this.#child.stdin.close();
    await this.#child.status;
  }
}
