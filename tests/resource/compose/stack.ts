/** A stack of two containers, on the image that node.sh builds. */
import { until as poll } from "../../wait.ts";

/** The longest wait for a condition, in milliseconds. */
const PATIENCE = 180_000;

/** web takes longer to stop than db, so the log shows whether both got the signal together. */
const SERVICE = `read node </node
test ! -e /shared/sick || echo "fatal: $1 is sick"
trap 'test $1 = db || sleep 0.5; echo $1 stopped $node >>/shared/log; exit' TERM
while :; do echo $1 $node >>/shared/log; : >/dev/shm/up; sleep 0.1; done
`;

/**
 * Writes `folder`/compose.yaml. Each service appends its name and the content of the node's
 * /run/node to `folder`/log while it runs. `more` is merged into the file.
 */
export function writeStack(
  folder: string,
  more: { web?: object; check?: object; others?: Readonly<Record<string, object>>; top?: object } =
    {},
): void {
  const service = (name: string, own?: object) => [name, {
    image: "localhost/shop:1",
    command: ["sh", "/shared/service", name],
    restart: "always",
    volumes: [`${folder}:/shared`, "/run/node:/node"],
    labels: { "bascule.local": "/shared" },
    ...own,
  }];
  const test = "test -e /dev/shm/up -a ! -e /shared/sick";
  const services = Object.fromEntries([
    service("web", { depends_on: { db: { condition: "service_healthy" } }, ...more.web }),
    service("db", { healthcheck: { test, interval: "1s", retries: 3, ...more.check } }),
    ...Object.entries(more.others ?? {}).map(([name, own]) => service(name, own)),
  ]);
  Deno.writeTextFileSync(`${folder}/service`, SERVICE);
  Deno.writeTextFileSync(`${folder}/log`, "");
  Deno.writeTextFileSync(`${folder}/compose.yaml`, JSON.stringify({ services, ...more.top }));
}

/** The lines that the services have written. */
export function logOf(folder: string): string[] {
  return Deno.readTextFileSync(`${folder}/log`).split("\n").slice(0, -1);
}

/** Waits for a condition, with the limits that suit these tests. */
export function until(what: string, condition: () => unknown, interval = 100): Promise<void> {
  return poll(what, condition, { timeout: PATIENCE, interval });
}
