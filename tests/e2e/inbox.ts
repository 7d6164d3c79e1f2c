/** A mail channel for a test cluster, whose `sendmail` stores each mail in a directory. */
import assert from "node:assert/strict";
import type { Cluster } from "./cluster.ts";
import type { Node } from "./node.ts";

/** One delivered mail. */
export interface Mail {
  /** The kind of the message, followed by the id of its problem if it has one. */
  readonly what: string;
  readonly subject: string;
  readonly sender: string;
  readonly text: string;
}

/** Adds the channel to the configuration. Create it before the agents start. */
export class Inbox {
  readonly #cluster: Cluster;
  readonly #directory: string;

  /** @param delay the setting `notify.delay` */
  constructor(cluster: Cluster, delay: string) {
    this.#cluster = cluster;
    const directory = this.#directory = `${cluster.network.directory}/inbox`;
    Deno.mkdirSync(directory);
    const script = `#!/bin/sh
host=$(ip netns identify); host=\${host#${cluster.network.namespace("")}}
if [ -e ${directory}/cut-$host ]; then echo "no route to the mail server"; exit 75; fi
name=${directory}/$(date +%s%N).$host
cat >$name && mv $name $name.mail
`;
    Deno.writeTextFileSync(`${directory}/sendmail`, script, { mode: 0o755 });
    const channel = `{ kind = "mail", to = ["root"], sendmail = "${directory}/sendmail" }`;
    const table = `[notify]\ndelay = "${delay}"\nchannels = { admins = ${channel} }\n`;
    Deno.writeTextFileSync(cluster.configuration, table, { append: true });
  }

  /** Determines whether `sendmail` fails on a node. */
  cut(node: Node, isCut = true): void {
    const mark = `${this.#directory}/cut-${node.name}`;
    if (isCut) Deno.writeTextFileSync(mark, "");
    else Deno.removeSync(mark);
  }

  /** All mails, in the order of their arrival. */
  get mails(): Mail[] {
    const names = [...Deno.readDirSync(this.#directory)].map(({ name }) => name);
    return names.filter((name) => name.endsWith(".mail")).sort().map((name) => {
      const [head, body] = Deno.readTextFileSync(`${this.#directory}/${name}`).split(/\n\n(.*)/s);
      const text = head!.endsWith("base64")
        ? new TextDecoder().decode(Uint8Array.fromBase64(body!))
        : body!;
      const found = [/^X-Bascule-Kind: (.*)/m.exec(head!), /^Problem: (.*)/m.exec(text)];
      const what = found.flatMap((match) => match?.[1] ?? []).join(" ");
      return { what, subject: /.*/.exec(text)![0], sender: name.split(".")[1]!, text };
    });
  }

  /**
   * Waits until exactly the expected mails have arrived, each as often as it is listed. A function
   * can derive the expectation from the mails that have arrived.
   */
  async holds(
    expected: readonly string[] | ((arrived: readonly string[]) => readonly string[]),
  ): Promise<void> {
    let [arrived, wanted]: string[][] = [[], []];
    await this.#cluster.until("the expected mails", () => {
      arrived = this.mails.map(({ what }) => what).sort();
      wanted = (typeof expected === "function" ? expected(arrived) : expected).toSorted();
      return arrived.join() === wanted.join();
    }).catch(() => {
      const subjects = this.mails.map(({ sender, subject }) => `${sender}: ${subject}`);
      assert.deepEqual(arrived, wanted, `the mails differ:\n${subjects.join("\n")}`);
    });
  }
}
