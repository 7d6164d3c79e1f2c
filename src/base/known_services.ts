/** What is known about packaged services, for the groups that `add`, `init` and `import` propose. */

/**
 * By the name of a unit, an init script or a resource agent. Proxies are left out, because the failure
 * of a server behind them would restart them.
 */
const SCHEMES: readonly (readonly [RegExp, readonly string[]])[] = [
  [/^(nginx|apache2?|httpd|lighttpd|caddy|tomcat\d*)$/, ["http", "https"]],
  [/^(postfix|exim4?|sendmail|opensmtpd)$/, ["smtp", "smtps"]],
  [/^(dovecot|cyrus(-imapd)?|courier-imap)$/, ["imap", "imaps", "pop3", "pop3s"]],
  [/^(named(-chroot)?|bind9?|unbound|nsd|knot|pdns(-recursor)?|dnsmasq)$/, ["dns"]],
  [/^(slapd|ldap|dirsrv)$/, ["ldap", "ldaps"]],
  [/^(vsftpd|proftpd|pure-ftpd)$/, ["ftp"]],
  [/^(mariadb|mysqld?)$/, ["mysql"]],
  [/^(postgresql(-[\d.]+)?|pgsql)$/, ["postgresql"]],
  [/^(redis|valkey)(-server)?$/, ["redis"]],
];

/** Returns the schemes in which a service usually answers, the most common one first. */
export function schemesOfService(name: string): readonly string[] {
  const plain = name.replace(/^.*\/|@.*|\.service$/g, "");
  return SCHEMES.find(([pattern]) => pattern.test(plain))?.[1] ?? [];
}

/** Whether a file server confirms an upload without flushing it to its disk. */
export function acknowledgesUnflushed(name: string): boolean {
  return /^(smbd?|vsftpd|proftpd|pure-ftpd)$/.test(name);
}

/**
 * Whether a service has no test of its own and no data to save. If it hangs, only its `stop_timeout`
 * ends its stop, and a failover waits for that.
 */
export function isStatelessBackend(name: string): boolean {
  return /^php[\d.]*-fpm$/.test(name);
}

/** Whether a service usually keeps the data of other services. */
export function isDatabase(name: string): boolean {
  return ["mysql", "postgresql", "redis", "ldap"].includes(schemesOfService(name)[0] ?? "");
}
