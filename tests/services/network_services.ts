/** The servers for names, addresses and authentication, and the caches. */
import { append, CLIENT, CURL, ORIGIN, PROGRAMS, type Service } from "./service.ts";

/** An item is a record from a dynamic update. */
const DNS = {
  client: "bind9-dnsutils",
  put: `printf '%s\\n' "server $HOST" 'zone test' "update add $ITEM.test 60 TXT stored" send |
    nsupdate -t 9`,
  has: "dig +short +time=3 +tries=1 @$HOST $ITEM.test TXT | grep stored",
};

const DHCP = {
  put: `python3 ${PROGRAMS}/lease.py ${CLIENT} $HOST put $ITEM`,
  has: `python3 ${PROGRAMS}/lease.py ${CLIENT} $HOST has $ITEM`,
};

/** A cache need not keep anything, so it only has to answer. */
const answering = (request: string) => ({ put: request, has: request });

export const NETWORK_SERVICES: Readonly<Record<string, Service>> = {
  "bind": {
    ...DNS,
    packages: "bind9",
    units: "bind9",
    setUp: append(
      "/var/lib/bind/db.test",
      ...["$TTL 60", "@ SOA ns admin 1 60 60 60 60", "@ NS ns", `ns A ${ORIGIN}`],
    ) + append(
      "/etc/bind/named.conf.local",
      `zone "test" { type primary; file "/var/lib/bind/db.test"; allow-update { ${CLIENT}; }; };`,
    ) + `chown bind /var/lib/bind/db.test
      sed -i 's/dnssec-validation auto;/dnssec-validation no; recursion no;/' /etc/bind/named.conf.options
      systemctl restart named`,
  },
  "powerdns": {
    ...DNS,
    packages: "pdns-server pdns-backend-sqlite3 sqlite3",
    units: "pdns",
    setUp: append(
      "/etc/powerdns/pdns.d/local.conf",
      ...["launch=gsqlite3", "gsqlite3-database=/var/lib/powerdns/pdns.sqlite3"],
      ...["dnsupdate=yes", `allow-dnsupdate-from=${CLIENT}`, "security-poll-suffix="],
    ) + `cd /var/lib/powerdns
      sqlite3 pdns.sqlite3 </usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql
      chown -R pdns: .; pdnsutil create-zone test ns.test; systemctl restart pdns`,
  },
  "isc-dhcp": {
    ...DHCP,
    packages: "isc-dhcp-server",
    units: "isc-dhcp-server",
    setUp: append(
      "/etc/dhcp/dhcpd.conf",
      "authoritative; ping-check false; default-lease-time 7200;",
      "subnet 10.88.0.0 netmask 255.255.255.0 { range 10.88.0.150 10.88.0.199; }",
    ) + `sed -i 's/^INTERFACESv4=.*/INTERFACESv4="eth0"/' /etc/default/isc-dhcp-server
      systemctl restart isc-dhcp-server`,
  },
  "kea": {
    ...DHCP,
    packages: "kea-dhcp4-server",
    units: "kea-dhcp4-server",
    setUp: `echo '{ "Dhcp4": {
      "interfaces-config": { "interfaces": ["eth0"] }, "lease-database": { "type": "memfile" },
      "subnet4": [{ "id": 1, "subnet": "10.88.0.0/24", "pools": [{ "pool": "10.88.0.150 - 10.88.0.199" }] }]
      } }' >/etc/kea/kea-dhcp4.conf; systemctl restart kea-dhcp4-server`,
  },
  "dnsmasq": {
    ...DHCP,
    packages: "dnsmasq",
    units: "dnsmasq",
    setUp: append(
      "/etc/dnsmasq.d/local.conf",
      ...["dhcp-range=10.88.0.150,10.88.0.199,12h", "dhcp-authoritative", "no-ping", "no-resolv"],
    ) + "systemctl restart dnsmasq",
    question: [/may hold data, in \/var\/lib\/misc\/dnsmasq\.leases/, "--data /var/lib/misc"],
  },
  // An item is an accounting record, which no protocol returns.
  "freeradius": {
    packages: "freeradius",
    units: "freeradius",
    client: "freeradius-utils",
    setUp: append(
      "/etc/freeradius/3.0/clients.conf",
      ...["client lan {", "ipaddr = 10.88.0.0/24", "secret = secret", "}"],
    ) + `sed -i --follow-symlinks '1i bob Cleartext-Password := "secret"' /etc/freeradius/3.0/users
      systemctl restart freeradius`,
    put: `echo User-Name=bob,Acct-Status-Type=Stop,Acct-Session-Id=item-$ITEM |
      radclient -r 1 -t 5 $HOST acct secret`,
    has: `echo User-Name=bob,User-Password=secret | radclient -r 1 -t 5 $HOST auth secret
      ssh $HOST grep -r item-$ITEM /var/log/freeradius/radacct`,
    question: [/may hold data, in \S+\/radacct\/\S+\/detail-/, "--data /var/log/freeradius"],
  },
  "squid": {
    ...answering("curl -si -m 9 http://$HOST:3128/ | grep -i squid"),
    packages: "squid",
    units: "squid",
    setUp: append(
      "/etc/squid/conf.d/local.conf",
      ...["cache_dir ufs /var/spool/squid 50 4 4", "shutdown_lifetime 1 seconds"],
    ) + "systemctl restart squid",
  },
  "apt-cacher-ng": {
    ...answering(`${CURL} http://$HOST:3142/acng-report.html`),
    packages: "apt-cacher-ng",
    units: "apt-cacher-ng",
    setUp: "",
  },
};
