/** Simulated BMCs (OpenIPMI's `ipmi_sim`) on the client host, which really end what runs on a node. */
import { CLIENT_ADDRESS, type Cluster } from "./cluster.ts";
import { must } from "./network.ts";

/** The programs that the BMCs and their fence agent need. */
export const BMC_NEEDS = ["ipmi_sim", "ipmitool", "/usr/sbin/fence_ipmilan"];
export const BMC_PASSWORD = "s3cret-word";

const PORTS: Readonly<Record<string, number>> = { alpha: 6231, beta: 6232 };
const COMMANDS = "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 1 1 1 0x9f 1 1\nmc_enable 0x20\n";

/** The BMCs of alpha and beta. Their processes end with the client host. */
export class Bmcs {
  readonly #cluster: Cluster;
  readonly #folder: string;
  readonly #running = new Map<string, Deno.ChildProcess>();

  /** Writes the files of the BMCs, and gives both nodes a `fence` in place of any other. */
  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    const folder = this.#folder = `${cluster.network.directory}/bmc`;
    Deno.mkdirSync(folder);
    Deno.writeTextFileSync(`${folder}/commands`, COMMANDS);
    Deno.writeTextFileSync(`${folder}/password`, `${BMC_PASSWORD}\n`, { mode: 0o600 });
    Deno.writeTextFileSync(`${folder}/chassis`, this.#chassis());
    const text = Deno.readTextFileSync(cluster.configuration).replace(/^fence = .*\n/gm, "");
    Deno.writeTextFileSync(cluster.configuration, text);
    for (const node of Object.keys(PORTS)) {
      Deno.mkdirSync(`${folder}/${node}`);
      Deno.writeTextFileSync(`${folder}/${node}.conf`, this.#configuration(node));
      this.setPower(node, true);
      cluster.reconfigure([`[nodes.${node}]`, `[nodes.${node}]\n${this.#fence(node)}`]);
    }
  }

  /** Sets the power state that the BMC reports, without affecting the node's processes. */
  setPower(node: string, on: boolean): void {
    Deno.writeTextFileSync(`${this.#folder}/${node}.power`, on ? "1" : "0");
  }

  isOn(node: string): boolean {
    return Deno.readTextFileSync(`${this.#folder}/${node}.power`).trim() === "1";
  }

  async start(node: string): Promise<void> {
    const { network } = this.#cluster;
    const at = `${this.#folder}/${node}`;
    const sim = ["ipmi_sim", "-n", "-c", `${at}.conf`, "-f", `${this.#folder}/commands`, "-s", at];
    const [program, ...args] = network.on("client", sim);
    const silent = { stdin: "null", stdout: "null", stderr: "null" } as const;
    this.#running.set(node, new Deno.Command(program!, { args, ...silent }).spawn());
    await this.#cluster.until(
      `the BMC of ${node} listens`,
      async () => (await must(network.on("client", ["ss", "-Hlun"]))).includes(`:${PORTS[node]}`),
    );
  }

  async stop(node: string): Promise<void> {
    this.#running.get(node)?.kill("SIGKILL");
    await this.#running.get(node)?.status;
    this.#running.delete(node);
  }

  #fence(node: string): string {
    return `fence = { agent = "ipmilan", monitor_interval = "2s", timeout = "8s", ` +
      `parameters = { ip = "${CLIENT_ADDRESS}", ipport = ${PORTS[node]}, username = "fence", ` +
      `privlvl = "operator", lanplus = true, cipher = 3, power_wait = 0, ipmitool_timeout = 1 }, ` +
      `parameter_files = { password = "${this.#folder}/password" } }`;
  }

  /** The simulator calls this as `NODE get power` or `NODE set power 0`. */
  #chassis(): string {
    return `power=${this.#folder}/$1.power ns=${this.#cluster.network.namespace("")}$1
if [ "$2" = get ]; then echo "power:$(cat $power)"; exit; fi
while [ "$4" = 0 ] && pids=$(ip netns pids $ns) && [ -n "$pids" ]; do kill -9 $pids; done
echo "$4" >$power
`;
  }

  #configuration(node: string): string {
    return `name "${node}"
set_working_mc 0x20
startlan 1
addr ${CLIENT_ADDRESS} ${PORTS[node]}
priv_limit admin
allowed_auths_operator md5
guid 0123456789abcdef0123456789abcdef
endlan
chassis_control "/bin/sh ${this.#folder}/chassis ${node}"
user 2 true "fence" "${BMC_PASSWORD}" operator 10 md5
`;
  }
}

/** Runs a test with both BMCs started. */
export async function withBmcs(
  cluster: Cluster,
  test: (bmcs: Bmcs) => Promise<void>,
): Promise<void> {
  const bmcs = new Bmcs(cluster);
  try {
    for (const node of Object.keys(PORTS)) await bmcs.start(node);
    await test(bmcs);
  } finally {
    for (const node of Object.keys(PORTS)) await bmcs.stop(node);
  }
}
