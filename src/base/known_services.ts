/** What is known about named products. Everything else follows from observing the machine. */

interface Product {
  /** The name of its unit, its init script or its resource agent. */
  readonly name: RegExp;
  /** The most common one comes first. A proxy has none, or a failure behind it would restart it. */
  readonly schemes?: readonly string[];
  /** The directory that it uses without a setting, and what it keeps there. */
  readonly builtIn?: { readonly path: string; readonly content: string };
  /** It confirms an upload without flushing it to its disk. */
  readonly isUnflushed?: true;
  /** It has no test of its own and no data to save. */
  readonly isStateless?: true;
  /**
   * The files in /etc that are generated on each machine or that name it. They are copied for a new
   * group, but the nodes of any other group may each have their own.
   */
  readonly ownFiles?: readonly string[];
  /** Its resource agent, and what that uses for the parameters that name a program or an account. */
  readonly agent?: { readonly name: string; readonly defaults: Readonly<Record<string, string>> };
  /** What neither the unit nor its package names. `$1` and `$2` are the parts that `unit` captures. */
  readonly needs?: {
    readonly unit: RegExp;
    readonly paths: readonly string[];
    readonly program?: string;
    readonly user?: string;
  };
}

const MAILBOXES = { path: "/var/mail", content: "the mailboxes of local users" };
const MAIL_ACCESS = ["imap", "imaps", "pop3", "pop3s"];

const PRODUCTS: readonly Product[] = [
  {
    name: /^(nginx|apache2?|httpd|lighttpd|caddy|tomcat\d*)$/,
    schemes: ["http", "https"],
    agent: { name: "nginx", defaults: { httpd: "nginx" } },
  },
  {
    name: /^(postfix|exim4?|sendmail|opensmtpd)$/,
    schemes: ["smtp", "smtps"],
    builtIn: MAILBOXES,
    ownFiles: ["mailname", "aliases.db", "postfix/*.db"],
  },
  { name: /^(dovecot|courier-imap)$/, schemes: MAIL_ACCESS, builtIn: MAILBOXES },
  { name: /^cyrus(-imapd)?$/, schemes: MAIL_ACCESS },
  {
    name: /^(named(-chroot)?|bind9?|unbound|nsd|knot|pdns(-recursor)?|dnsmasq)$/,
    schemes: ["dns"],
    ownFiles: ["*rndc.key"],
  },
  { name: /^(slapd|ldap|dirsrv)$/, schemes: ["ldap", "ldaps"] },
  {
    name: /^(vsftpd|proftpd|pure-ftpd)$/,
    schemes: ["ftp"],
    builtIn: { path: "/srv/ftp", content: "the files of anonymous users" },
    isUnflushed: true,
  },
  { name: /^smbd?$/, isUnflushed: true },
  { name: /^php[\d.]*-fpm$/, isStateless: true },
  {
    name: /^(mariadb|mysqld?)$/,
    schemes: ["mysql"],
    ownFiles: ["mysql/debian.cnf"],
    agent: { name: "mysql", defaults: { user: "mysql", binary: "mysqld_safe" } },
    needs: {
      unit: /^(mariadb|mysqld?)\.service$/,
      paths: ["/etc/mysql", "/etc/my.cnf", "/etc/my.cnf.d"],
    },
  },
  {
    name: /^(postgresql(-[\d.]+)?|pgsql)$/,
    schemes: ["postgresql"],
    agent: { name: "pgsql", defaults: { pgdba: "postgres" } },
    needs: {
      unit: /^postgresql@([\d.]+)-(.+)\.service$/,
      paths: ["/etc/postgresql/$1/$2"],
      program: "/usr/lib/postgresql/$1/bin/postgres",
      user: "postgres",
    },
  },
  { name: /^(redis|valkey)(-server)?$/, schemes: ["redis"] },
  { name: /^etcd$/, ownFiles: ["etcd", "default/etcd"] },
  { name: /^patroni$/, ownFiles: ["patroni*"] },
  {
    name: /^nfs-server$/,
    needs: {
      unit: /^nfs-server\.service$/,
      paths: ["/etc/exports", "/etc/exports.d", "/etc/nfs.conf", "/etc/nfs.conf.d"],
    },
  },
];

function productOf(name: string): Product | undefined {
  const plain = name.replace(/^.*\/|@.*|\.service$/g, "");
  return PRODUCTS.find((each) => each.name.test(plain));
}

/** Returns the schemes in which a service usually answers, the most common one first. */
export function schemesOfService(name: string): readonly string[] {
  return productOf(name)?.schemes ?? [];
}

/** The programs and accounts that a resource agent uses if its parameters name none. */
export function defaultsOfAgent(name: string): Readonly<Record<string, string>> {
  return PRODUCTS.find(({ agent }) => agent?.name === name)?.agent?.defaults ?? {};
}

/** The directory that a service uses without a setting. */
export function builtInDirectory(name: string): Product["builtIn"] {
  return productOf(name)?.builtIn;
}

/** Whether the configuration files of a service show that it checks the passwords of local accounts. */
export function letsUsersLogIn(files: readonly string[]): boolean {
  return files.some((path) => path.startsWith("/etc/pam.d/"));
}

/** Whether a file server confirms an upload without flushing it to its disk. */
export function acknowledgesUnflushed(name: string): boolean {
  return productOf(name)?.isUnflushed === true;
}

/**
 * Whether a service has no test of its own and no data to save. If it hangs, only its `stop_timeout`
 * ends its stop, and a failover waits for that.
 */
export function isStatelessBackend(name: string): boolean {
  return productOf(name)?.isStateless === true;
}

/** The patterns of the files that are generated on each machine or that name it, relative to /etc. */
export function ownFilesOfServices(): string[] {
  return PRODUCTS.flatMap(({ ownFiles = [] }) => ownFiles);
}

/** What a unit needs, although neither it nor its package names it. An unknown name is empty. */
export function unnamedNeeds(unit: string): { paths: string[]; program: string; user: string } {
  const { needs } = productOf(unit) ?? {};
  if (!needs?.unit.test(unit)) return { paths: [], program: "", user: "" };
  const filled = (text = "") => unit.replace(needs.unit, text);
  return {
    paths: needs.paths.map(filled),
    program: filled(needs.program),
    user: filled(needs.user),
  };
}

/** Whether a service usually keeps the data of other services. */
export function isDatabase(name: string): boolean {
  return ["mysql", "postgresql", "redis", "ldap"].includes(schemesOfService(name)[0] ?? "");
}
