/** The types of a group's `endpoint` and a resource's `health`. */

/** One request to a service. */
export interface EndpointConfig {
  /** A URL with a scheme of `base/service_protocols.ts`. A host name is sent, but never resolved. */
  readonly url: string;
  /** The IP address to connect to. */
  readonly address: string;
  readonly port: number;
}

/** The requests that show whether the clients of a group are served. All of them must succeed. */
export interface GroupEndpoint extends EndpointConfig {
  /** The endpoints after the first. Absent if there are none, as in the hashes of earlier releases. */
  readonly more?: readonly EndpointConfig[];
}

/** The test that a resource must pass in addition to the status that its kind reports. */
export type HealthConfig =
  & (
    | { readonly command: readonly string[] }
    /** The address is absent for a host name, which stands for the group's first virtual IP address. */
    | Omit<EndpointConfig, "address"> & Partial<Pick<EndpointConfig, "address">>
  )
  & {
    /** The consecutive failures after which the resource has failed. */
    readonly fall: number;
    /** The least milliseconds between a success and the next test, if longer than the monitor interval. */
    readonly interval?: number;
  };

/** All endpoints of a group, in the order of the file. */
export function endpointsOf(endpoint: GroupEndpoint | undefined): EndpointConfig[] {
  if (endpoint === undefined) return [];
  const { more = [], ...first } = endpoint;
  return [first, ...more];
}

/** The command of a resource's `healthCheck`, if it has one. */
export function healthCommandOf(
  { healthCheck }: { readonly healthCheck?: HealthConfig },
): readonly string[] | undefined {
  return healthCheck && "command" in healthCheck ? healthCheck.command : undefined;
}
