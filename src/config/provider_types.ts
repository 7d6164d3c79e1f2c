/** The types of `[providers.NAME]`: services that decide which machine an address leads to. */

interface ProviderBase {
  readonly name: string;
  /** The provider's identifier of each node. */
  readonly servers: Readonly<Record<string, string>>;
  /** Milliseconds between two reads of the holder, once a failover has settled. */
  readonly interval: number;
  /** The limit for one request or command, in milliseconds. */
  readonly timeout: number;
}

/** A provider that is reached over HTTP. */
export interface HttpProvider extends ProviderBase {
  /** The URL of the API, without a trailing slash. */
  readonly endpoint: string;
  readonly credentialsFile: string;
  readonly caFile?: string;
}

/** Floating IPs of Hetzner Cloud. `servers` holds server IDs. */
export interface HetznerProvider extends HttpProvider {
  readonly kind: "hetzner";
}

/** Amazon EC2. `servers` holds the IDs of network interfaces. */
export interface AwsProvider extends HttpProvider {
  readonly kind: "aws";
  readonly region: string;
}

/** Two programs of the administrator. */
export interface CommandProvider extends ProviderBase {
  readonly kind: "command";
  readonly claim: readonly string[];
  readonly holder: readonly string[];
  readonly credentialsFile?: string;
}

/** One provider. Each resource that uses it has a copy. */
export type ProviderConfig = HetznerProvider | AwsProvider | CommandProvider;
