/** Debian's services and firewall, set up as the guides describe, and the programs beside them. */
import { VIRTUAL_ADDRESS } from "../../e2e/cluster.ts";
import type { Host } from "../host/host.ts";
import type { Machine } from "../machine.ts";
import type { Subject } from "./announcements.ts";

/** A packaged service. */
export interface Daemon {
  readonly unit: string;
  readonly package: string;
  /** The service whose clients notice a restart. */
  readonly serves: Subject;
}

/** The services of the group, in their order. */
export const DAEMONS = [
  {
    unit: "postgresql@15-main",
    package: "postgresql-15",
    serves: "database",
    scheme: "postgresql",
  },
  { unit: "apache2", package: "apache2", serves: "web", scheme: "http" },
  { unit: "named", package: "bind9", serves: "dns", scheme: "dns" },
] as const satisfies readonly (Daemon & { scheme: string })[];

/** It runs on both servers, outside the cluster, although its scripts are on the volume. */
export const PHP: Daemon = { unit: "php8.2-fpm", package: "php8.2-fpm", serves: "web" };

/** The programs outside the cluster. Each writes to its own log in `harm/` when it is harmed. */
export const BYSTANDERS: Readonly<Record<string, { usesMount: boolean; command: string }>> = {
  ...Object.fromEntries([1, 2, 3, 4].map((n) => [`reader${n}`, job("/srv/www", true)])),
  "local-job": job("/etc/pam.d", false),
  "php-workers": {
    usesMount: true,
    command: `/bin/sh -c "tail -Fn0 /var/log/${PHP.unit}.log 2>&- | ` +
      `grep --line-buffered 'WARNING.*exited on signal'"`,
  },
};

/** The table `stock` has one row in each of this many pages. */
const STOCK_PAGES = 4500;

function job(folder: string, usesMount: boolean) {
  return {
    usesMount,
    command: `/usr/bin/python3 -SE ${import.meta.dirname}/bystander.py ${folder}`,
  };
}

/** Enables ufw with its default policies, and with these arguments of `ufw allow`. */
export function firewall(...rules: string[]): string {
  return [...rules.map((rule) => `ufw allow ${rule}`), "ufw --force enable"].join("\n");
}

/** Keeps a node that is not a server from starting the packaged services. */
export function disableServices(host: Host): void {
  host.edit(`systemctl --quiet disable apache2 named ${PHP.unit} 2>&-
    echo manual >/etc/postgresql/15/main/start.conf`);
}

/** Moves the data of the services to /srv, and changes no other default that can be kept. */
export function configureServices({ host, directory }: Machine): void {
  host.edit(`systemctl --quiet enable ${PHP.unit} 2>&-
    pg_conftool 15 main set listen_addresses '*'
    pg_conftool 15 main set data_directory /srv/main
    echo 'host all all 10.88.0.0/24 scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
    a2enmod -q proxy_fcgi setenvif; a2enconf -q ${PHP.unit}
    sed -i 's|/var/www/html|/srv/www|' /etc/apache2/sites-available/000-default.conf`);
  host.write(
    "/etc/apache2/conf-enabled/srv.conf",
    "ServerName www.example.org\n<Directory /srv/www>\nRequire all granted\n</Directory>",
  );
  host.write(
    "/etc/bind/named.conf.options",
    'options { directory "/var/cache/bind"; recursion no; notify no; dnssec-validation no; };',
  );
  host.write(
    "/etc/bind/named.conf.local",
    'zone "example.org" { type primary; file "/srv/zone"; };',
  );
  Deno.mkdirSync(`${directory}/harm`);
  for (const [name, { command }] of Object.entries(BYSTANDERS)) {
    Deno.writeTextFileSync(`${directory}/harm/${name}`, "");
    host.write(
      `/etc/systemd/system/${name}.service`,
      `[Unit]
      StartLimitIntervalSec=0
      [Service]
      ExecStart=${command}
      ExecStopPost=/bin/echo "has ended: \${EXIT_CODE} \${EXIT_STATUS}"
      StandardOutput=append:${directory}/harm/${name}
      Restart=always
      RestartSec=1`,
    );
  }
}

/** Writes the first content of the volume to /seed, and returns the script that adds the database. */
export function seed(host: Host): string {
  host.write("/seed/www/index.html", "<html>complete</html>");
  host.write(
    "/seed/www/index.php",
    `<?php
    session_id("visitor" . getmypid());
    session_start();
    $_SESSION["size"] = strlen(file_get_contents("index.html"));
    session_write_close();
    sleep((int) ($_GET["seconds"] ?? 0));
    echo "<html>complete</html>";`,
  );
  host.write(
    "/seed/zone",
    `$TTL 60\n@ SOA www root 1 3600 600 86400 60\n@ NS www\nwww A ${VIRTUAL_ADDRESS}`,
  );
  host.write(
    "/root/seed.sql",
    `CREATE ROLE app LOGIN PASSWORD 'app';
    CREATE DATABASE app OWNER app;
    \\connect app
    SET ROLE app;
    CREATE TABLE ledger (number integer);
    CREATE TABLE stock (item integer, amount integer, name char(500)) WITH (fillfactor = 10);
    INSERT INTO stock SELECT generate_series(1, ${STOCK_PAGES}), 0, '';
    VACUUM FREEZE stock;`,
  );
  return `mv /var/lib/postgresql/15/main /srv; pg_ctlcluster 15 main start
    runuser -u postgres -- psql -qv ON_ERROR_STOP=1 </root/seed.sql
    pg_ctlcluster 15 main stop; mv /srv/main /seed`;
}
