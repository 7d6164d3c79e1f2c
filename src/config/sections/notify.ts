/**
 * Reads `[notify]` and its channels. No error quotes a URL, because a URL may contain a secret.
 *
 * @module
 */
import { protocolOf } from "../../base/service_protocols.ts";
import type {
  ChannelConfig,
  CommonChannel,
  MailChannel,
  NotifyConfig,
  WebhookChannel,
} from "../notify_types.ts";
import type { Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  array,
  choice,
  duration,
  fail,
  type Reader,
  readTable,
  table as tableReader,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import { checkPlainName } from "../values/names.ts";
import type { NodeSet } from "./nodes.ts";

/** The name of the channel that stands for `alert` in `[cluster]`. */
export const ALERT_CHANNEL = "alert";
/** The program through which the programs of a machine send mail. */
export const DEFAULT_SENDMAIL = "/usr/sbin/sendmail";

const KINDS = ["mail", "webhook", "slack", "ntfy", "alertmanager"] as const;
/** Every heartbeat lists the channels, so their number is limited. */
const MAX_CHANNELS = 8;
const TIMEOUT = 10_000;
/** Excludes everything that would need quoting in a header or could be taken for an option. */
const MAIL_ADDRESS = /^\w[\w.+=%'-]{0,63}(@[A-Za-z0-9][A-Za-z0-9.-]{0,252})?$/;

/** Reads the table. */
export function readNotify(table: TomlTable, nodes: NodeSet, problems: Problems): NotifyConfig {
  return readTable(table, problems, (reader) => {
    const delay = reader.optional("delay", duration(100))?.value;
    const reminder = reader.optional("reminder", interval)?.value;
    const written = reader.optional("channels", tableReader);
    const channels = [...written?.value.entries ?? []].flatMap(([name, { at, value }]) => {
      checkPlainName(name, at, problems);
      if (name === ALERT_CHANNEL) {
        problems.error(at, "this name is reserved for cluster.alert; choose a different name");
      }
      const body = tableReader(value, problems);
      return (body && readChannel(name, body, nodes, problems)) ?? [];
    });
    if (channels.length > MAX_CHANNELS) {
      problems.error(written!.at, `there are more than ${MAX_CHANNELS} channels; remove some`);
    }
    return { ...(delay && { delay }), ...(reminder && { reminder }), channels };
  });
}

/** Returns why a text cannot be the URL of a channel, without quoting it, or null if it can. */
export function whyNoUrl(kind: WebhookChannel["kind"], written: string): string | null {
  const url = /\s/.test(written) ? null : URL.parse(written);
  if (url === null || !["http:", "https:"].includes(url.protocol)) {
    return 'this is not a valid URL; write one that begins with "https://" or "http://"';
  }
  return kind === "ntfy" && url.pathname === "/"
    ? 'the URL has no topic; write for example "https://ntfy.example.org/TOPIC"'
    : null;
}

/** Returns a URL without the parts that may be secret. */
export function discreetUrl(url: string): string {
  const parsed = URL.parse(url);
  const protocol = protocolOf(parsed?.href ?? "");
  const isPlain = protocol ? protocol.takes !== "path" : parsed?.protocol === "udp:";
  if (parsed && isPlain) return `${parsed.protocol}//${parsed.host}`;
  return `${parsed?.origin ?? ""}/…`;
}

function readChannel(
  name: string,
  table: TomlTable,
  nodes: NodeSet,
  problems: Problems,
): ChannelConfig | undefined {
  return readTable(table, problems, (reader) => {
    const kind = reader.required("kind", choice(KINDS), `"mail"`)?.value;
    const severity = reader.optional("min_severity", choice(["info", "warning", "critical"]));
    const senders = reader.optional("nodes", array(nodeOf(nodes), 1, "nodes"))?.value;
    const common: CommonChannel = {
      name,
      minSeverity: severity?.value ?? "warning",
      ...(senders && { nodes: senders }),
      timeout: reader.optional("timeout", duration(100))?.value ?? TIMEOUT,
    };
    if (kind === "mail") return readMail(common, reader);
    if (kind !== undefined) return readWebhook({ ...common, kind }, table, reader, problems);
    // Without a kind, it is unknown which of the other keys are valid.
    for (const key of table.entries.keys()) reader.optional(key, () => undefined);
    return undefined;
  });
}

function readMail(common: CommonChannel, reader: TableReader): MailChannel | undefined {
  const to = reader.required("to", array(mailAddress, 1, "addresses"), `["admin@example.org"]`);
  const from = reader.optional("from", mailAddress)?.value;
  const sendmail = reader.optional("sendmail", absolutePath)?.value ?? DEFAULT_SENDMAIL;
  return to && { ...common, kind: "mail", to: to.value, ...(from && { from }), sendmail };
}

function readWebhook(
  channel: WebhookChannel,
  table: TomlTable,
  reader: TableReader,
  problems: Problems,
): WebhookChannel {
  const url = reader.optional("url", (value) => {
    const written = text(value, problems);
    const why = written === undefined ? null : whyNoUrl(channel.kind, written);
    return why === null ? written : fail(value, why, problems);
  })?.value;
  const urlFile = reader.optional("url_file", absolutePath)?.value;
  const tokenFile = reader.optional("token_file", absolutePath)?.value;
  const caFile = reader.optional("ca_file", absolutePath)?.value;
  const proxy = reader.optional("proxy", proxyUrl)?.value;
  if (reader.has("url") === reader.has("url_file")) {
    problems.error(
      table.at,
      reader.has("url")
        ? "url and url_file exclude each other; remove one of them"
        : 'the URL is missing; add url = "https://example.org/hook", or url_file if it is secret',
    );
  }
  return {
    ...channel,
    ...(url && { url }),
    ...(urlFile && { urlFile }),
    ...(tokenFile && { tokenFile }),
    ...(caFile && { caFile }),
    ...(proxy && { proxy }),
  };
}

const proxyUrl: Reader<string> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined) return undefined;
  return whyNoUrl("webhook", written) === null && new URL(written).pathname === "/"
    ? written
    : fail(
      value,
      'this is not the URL of a proxy; write for example "http://proxy.example.org:3128"',
      problems,
    );
};

const interval: Reader<number> = (value, problems) =>
  value.kind === "string" && value.value === "never" ? Infinity : duration(1000)(value, problems);

const mailAddress: Reader<string> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined || MAIL_ADDRESS.test(written)) return written;
  return fail(
    value,
    `${JSON.stringify(written)} is not a valid mail address; write one address in ASCII and ` +
      'without a display name, for example "admin@example.org"',
    problems,
  );
};

function nodeOf({ declared }: NodeSet): Reader<string> {
  return (value, problems) => {
    const name = text(value, problems);
    if (name === undefined || declared.has(name)) return name;
    const names = [...declared.keys()].join(", ");
    return fail(value, `${JSON.stringify(name)} is not a node; write one of ${names}`, problems);
  };
}
