/** The tables for the dashboard and the notifications, and what `init` reports about monitoring. */
import { formatEndpoint } from "../../base/ip.ts";
import { tomlArray, tomlKey, tomlString } from "../../base/quote.ts";
import { needsAnswer } from "../../base/service_protocols.ts";
import type { Config } from "../../config/types.ts";

const MYSQL_PORT = 3306;

/** See "DNS Lookups and the Host Cache" in the MySQL manual. */
export const MYSQL_ADVICE =
  "MariaDB and MySQL block a host that keeps connecting without a login.\n" +
  "Use mysql://ADDRESS as their endpoint, and not tcp://ADDRESS:PORT.";

/** Whether a service or resource has a name that MariaDB or MySQL uses. */
export function isMysql(name: string): boolean {
  return /\b(mariadb|mysql)/.test(name);
}

/** Returns the lines of `[status]`. Heartbeats use the same port number, but with UDP. */
export function dashboardTable(networks: readonly string[], port: number): string[] {
  if (networks.length === 0) return [];
  const any = networks.some((network) => network.includes(":")) ? "::" : "0.0.0.0";
  const listen = tomlString(formatEndpoint({ host: any, port }));
  return ["", "[status]", `listen = ${listen}`, `allow = ${tomlArray(networks)}`];
}

/** Returns why a value of `--notify` has none of the known forms. It may be secret, so it is not quoted. */
export function destinationError(text: string): string | undefined {
  if (webhookOf(text) !== undefined || !/[=/]/.test(text)) return undefined;
  return "specify a mail address, KIND=URL or KIND=@FILE. KIND is slack, ntfy, alertmanager or webhook";
}

/** Returns one channel for all mail addresses, and one for each webhook. */
export function channelTables(destinations: readonly string[]): string[] {
  const table = (name: string, kind: string, target: string) => [
    "",
    `[notify.channels.${tomlKey(name)}]`,
    `kind = ${tomlString(kind)}`,
    target,
  ];
  const to = destinations.filter((text) => webhookOf(text) === undefined);
  const webhooks = destinations.flatMap((text) => webhookOf(text) ?? []);
  return [
    ...to.length === 0 ? [] : table("mail", "mail", `to = ${tomlArray(to)}`),
    ...webhooks.flatMap(({ kind, key, value }, index) => {
      const isFirst = webhooks.findIndex((each) => each.kind === kind) === index;
      return table(isFirst ? kind : `${kind}-${index + 1}`, kind, `${key} = ${tomlString(value)}`);
    }),
  ];
}

function webhookOf(text: string) {
  const [, kind, file, value] = /^(slack|ntfy|alertmanager|webhook)=(@?)(.+)$/.exec(text) ?? [];
  return kind === undefined ? undefined : { kind, key: file ? "url_file" : "url", value: value! };
}

/** Describes what the chosen monitoring requires. */
export function monitoringNotes({ groups: [group], nodes, status, notify }: Config): string[] {
  const { url, port } = group?.endpoint ?? {};
  const isAtRisk = !(url && needsAnswer(url)) &&
    (port === MYSQL_PORT || group?.resources.some(({ id }) => isMysql(id)));
  return [
    url && `The other nodes will test ${url}, so your firewall must allow that.`,
    isAtRisk && MYSQL_ADVICE,
    status && `The dashboard will be at http://${nodes[0]!.name}:${status.port}/.`,
    notify?.channels.length && 'After the setup, run "bascule notify test" on every node.',
  ].filter((note) => typeof note === "string");
}
