/** Debian's services with their own units, and the ways in which a passive node can be broken. */

/** The shell commands run on a machine of the test. */
export interface Service {
  readonly unit: string;
  /** Configures the service with a certificate in /etc/tls/NAME, and its data in /var/lib/NAME. */
  readonly install: string;
  readonly health: string;
  readonly user: string;
  /** Its configuration file, and its error for an unknown setting. */
  readonly file: string;
  readonly complaint: RegExp;
}

export const SERVICES: Readonly<Record<string, Service>> = {
  redis: {
    unit: "redis-server",
    health: "redis://localhost",
    user: "redis",
    file: "/etc/redis/redis.conf",
    complaint: /Bad directive/,
    install: `printf '%s\\n' 'appendonly yes' 'tls-port 6380' 'tls-auth-clients no' \\
      'tls-cert-file /etc/tls/redis' 'tls-key-file /etc/tls/redis' >>/etc/redis/redis.conf`,
  },
  nginx: {
    unit: "nginx",
    health: "https://shop.example/",
    user: "www-data",
    file: "/etc/nginx/nginx.conf",
    complaint: /unknown directive/,
    install: `echo served >/var/lib/nginx/index.html
      echo 'server { listen 443 ssl; root /var/lib/nginx; try_files /index.html =500;
        ssl_certificate /etc/tls/nginx; ssl_certificate_key /etc/tls/nginx; }' \\
        >/etc/nginx/sites-enabled/default`,
  },
  postgresql: {
    unit: "postgresql",
    health: "postgresql://localhost",
    user: "postgres",
    file: "/etc/postgresql/*/main/postgresql.conf",
    complaint: /invalid line|syntax error/,
    install: `rm -rf /etc/postgresql/*
      pg_createcluster --locale C "$(ls /usr/lib/postgresql | tail -1)" main -- --no-sync
      printf "%s = '%s'\\n" ssl on ssl_cert_file /etc/tls/postgresql ssl_key_file /etc/tls/postgresql |
        tee -a /etc/postgresql/*/main/postgresql.conf`,
  },
  mysql: {
    unit: "mariadb",
    health: "mysql://localhost",
    user: "mysql",
    file: "/etc/mysql/mariadb.conf.d/99-test.cnf",
    complaint: /unknown option/,
    install: `ln -s mariadb.cnf /etc/mysql/my.cnf; touch /etc/mysql/debian.cnf
      printf '%s\\n' '[mysqld]' innodb_log_file_size=8M ssl_cert=/etc/tls/mysql \\
        ssl_key=/etc/tls/mysql >/etc/mysql/mariadb.conf.d/99-test.cnf
      mariadb-install-db --user=mysql --skip-name-resolve`,
  },
};
