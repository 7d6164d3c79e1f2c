/** The types of `[notify]`. All durations are in milliseconds. */

/** The settings in `[notify]`. */
export interface NotifyConfig {
  /** How long a problem must last before it is reported. The default is derived from `deadtime`. */
  readonly delay?: number;
  /** The interval between reminders, or Infinity for none. The default is one day. */
  readonly reminder?: number;
  readonly channels: readonly ChannelConfig[];
}

/** One destination for notifications. */
export type ChannelConfig = MailChannel | WebhookChannel;

/** The keys that all channels have. */
export interface CommonChannel {
  readonly name: string;
  /** Less severe messages are not sent on this channel. */
  readonly minSeverity: "info" | "warning" | "critical";
  /** The nodes that may send on this channel. By default, all nodes may. */
  readonly nodes?: readonly string[];
  readonly timeout: number;
}

/** Mail, which is handed to the node's `sendmail` program. */
export interface MailChannel extends CommonChannel {
  readonly kind: "mail";
  readonly to: readonly string[];
  /** Absent: the mail system supplies the sender. */
  readonly from?: string;
  readonly sendmail: string;
}

/** An HTTP request. Exactly one of `url` and `urlFile` is present. */
export interface WebhookChannel extends CommonChannel {
  readonly kind: "webhook" | "slack" | "ntfy" | "alertmanager";
  /** The path, the query and the user information may be secret. */
  readonly url?: string;
  readonly urlFile?: string;
  /** A file that contains a bearer token. */
  readonly tokenFile?: string;
  /** A file with additional trusted certificates. */
  readonly caFile?: string;
  /** The URL of an HTTP proxy. Its user information may be secret. */
  readonly proxy?: string;
}
