/** The services that `bascule add` and `bascule apply` are tested with, and the system that has them. */
import { debianRoot } from "../soak/routine/debian.ts";
import { APPLICATIONS } from "./applications.ts";
import { DATABASES } from "./databases.ts";
import { MUTUAL_LOGIN } from "./machines.ts";
import { NETWORK_SERVICES } from "./network_services.ts";

export const SERVICES = { ...DATABASES, ...NETWORK_SERVICES, ...APPLICATIONS };

/** A bare server with a local repository of all packages. Root can log in to every copy of it. */
export function bareRoot(): Promise<string> {
  const wanted = Object.values(SERVICES).flatMap((
    { packages, client },
  ) => [packages, client ?? []]);
  const downloads = [...new Set(wanted.flat())].sort().map((each) => `apt-get install -d ${each}`);
  return debianRoot(`cd /etc/apt
    echo 'APT::Get::Assume-Yes true; APT::Install-Recommends false;' >apt.conf.d/local
    echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/local
    apt-get install apt-utils curl openssl rsync; apt-get clean
    ${downloads.join("\n")}
    mkdir /repository; cd /repository; mv /var/cache/apt/archives/*.deb .
    apt-ftparchive packages . >Packages
    echo 'deb [trusted=yes] file:/repository ./' >/etc/apt/sources.list; apt-get update
    ${MUTUAL_LOGIN}`);
}
