/** Reads the `url` of a check. */
import type { EndpointConfig } from "../endpoint_types.ts";
import { fail, type Reader, text } from "../syntax/schema.ts";
import { whyNoHost } from "../values/address.ts";
import { hasCredentials, localAddressOf, parseServiceUrl } from "./endpoint.ts";

/** Reads the URL of a service. A failure of DNS must not fail the check on all nodes. */
export const checkUrl: Reader<EndpointConfig> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined) return undefined;
  const read = parseServiceUrl(written);
  if (typeof read === "string") return fail(value, read, problems);
  const { url: { href, hostname }, port } = read;
  if (hasCredentials(read.url)) {
    return fail(value, "a check cannot log in; remove the credentials, or use a command", problems);
  }
  const ip = localAddressOf(read.url);
  const unusable = ip === undefined ? "is not resolved" : whyNoHost(ip);
  if (unusable === undefined) return { url: href, address: ip!.text, port };
  return fail(value, `${hostname} ${unusable}; write the IP address of the service`, problems);
};
