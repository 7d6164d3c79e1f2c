/** Databases, directories and message brokers. */
import { append, CURL, ORIGIN, type Service } from "./service.ts";

const PSQL = "psql -qtA postgresql://app:secret@$HOST/app -c";
const REDIS = "redis-cli --no-auth-warning -h $HOST -a secret";
const LDAP = "-x -o nettimeout=5 -H ldap://$HOST";
const MQTT = "-h $HOST -u app -P secret -t $ITEM";
const ETCD_KEY = `"key":"'$(echo $ITEM | base64)'"`;
const BROKER = `${CURL} -u app:secret http://$HOST:15672/api`;
const BROKER_ACCOUNT = `rabbitmq-plugins enable rabbitmq_management; rabbitmqctl add_user app secret
  rabbitmqctl set_user_tags app administrator; rabbitmqctl set_permissions app '.*' '.*' '.*'`;

/** An item is a durable queue with a persistent message. */
const RABBITMQ = {
  packages: "rabbitmq-server",
  units: "rabbitmq-server",
  put: `${BROKER}/queues/%2f/$ITEM -X PUT -d '{"durable":true}'
    ${BROKER}/exchanges/%2f/amq.default/publish -d '{"properties":{"delivery_mode":2},
      "routing_key":"'$ITEM'","payload":"stored","payload_encoding":"string"}'`,
  has: `${BROKER}/queues/%2f/$ITEM/get \\
    -d '{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}' | grep stored`,
};

export const DATABASES: Readonly<Record<string, Service>> = {
  "postgresql": {
    packages: "postgresql",
    units: "postgresql",
    client: "postgresql-client",
    setUp: `pg_conftool 15 main set listen_addresses '*'
      echo 'host all all 10.88.0.0/24 scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
      systemctl restart postgresql
      runuser -u postgres -- psql -c "CREATE USER app PASSWORD 'secret'" -c 'CREATE DATABASE app OWNER app'`,
    put:
      `${PSQL} "CREATE TABLE IF NOT EXISTS items (name text); INSERT INTO items VALUES ('$ITEM')"`,
    has: `${PSQL} 'SELECT name FROM items' | grep -x $ITEM`,
  },
  "redis": {
    packages: "redis-server",
    units: "redis-server",
    client: "redis-tools",
    setUp: append("/etc/redis/redis.conf", "bind *", "requirepass secret", "appendonly yes") +
      "systemctl restart redis-server",
    put: `${REDIS} set $ITEM stored | grep OK`,
    has: `${REDIS} get $ITEM | grep -x stored`,
  },
  "slapd": {
    packages: "slapd ldap-utils",
    units: "slapd",
    client: "ldap-utils",
    setUp: `printf '%s\\n' 'dn: olcDatabase={1}mdb,cn=config' 'changetype: modify' \\
      'replace: olcRootPW' 'olcRootPW: secret' | ldapmodify -Y EXTERNAL -H ldapi:///`,
    put: `printf '%s\\n' "dn: ou=$ITEM,dc=example,dc=org" 'objectClass: organizationalUnit' |
      ldapadd ${LDAP} -D cn=admin,dc=example,dc=org -w secret`,
    has: `ldapsearch ${LDAP} -b dc=example,dc=org ou=$ITEM | grep "^ou: $ITEM"`,
  },
  "mosquitto": {
    packages: "mosquitto",
    units: "mosquitto",
    client: "mosquitto-clients",
    setUp: append(
      "/etc/mosquitto/conf.d/local.conf",
      "listener 1883",
      "password_file /etc/mosquitto/passwd",
      "autosave_interval 1",
      "autosave_on_changes true",
    ) + `mosquitto_passwd -c -b /etc/mosquitto/passwd app secret
      chown mosquitto /etc/mosquitto/passwd; systemctl restart mosquitto`,
    put: `mosquitto_pub ${MQTT} -q 1 -r -m stored`,
    has: `mosquitto_sub ${MQTT} -C 1 -W 4 | grep stored`,
  },
  // Prometheus collects its data itself, so an item is the time of a sample.
  "prometheus": {
    packages: "prometheus",
    units: "prometheus",
    setUp: `sed -i 's/scrape_interval: .*/scrape_interval: 5s/' /etc/prometheus/prometheus.yml
      systemctl restart prometheus`,
    put: `date +%s >/root/$ITEM
      ${CURL} "http://$HOST:9090/api/v1/query?query=up&time=$(cat /root/$ITEM)" | grep '"value"'`,
    has:
      `${CURL} "http://$HOST:9090/api/v1/query?query=up&time=$(cat /root/$ITEM)" | grep '"value"'`,
  },
  "etcd": {
    packages: "etcd-server",
    units: "etcd",
    setUp: append(
      "/etc/default/etcd",
      "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379",
      `ETCD_ADVERTISE_CLIENT_URLS=http://${ORIGIN}:2379`,
    ) + "systemctl restart etcd",
    put: `${CURL} -d '{${ETCD_KEY},"value":"eWVz"}' http://$HOST:2379/v3/kv/put`,
    has: `${CURL} -d '{${ETCD_KEY}}' http://$HOST:2379/v3/kv/range | grep eWVz`,
  },
  "influxdb": {
    packages: "influxdb",
    units: "influxdb",
    setUp: "",
    put: `${CURL} -d 'q=create database app' http://$HOST:8086/query
      ${CURL} -d "$ITEM value=1" "http://$HOST:8086/write?db=app"`,
    has: `${CURL} -G -d db=app --data-urlencode "q=select * from \\"$ITEM\\"" \\
      http://$HOST:8086/query | grep values`,
  },
  "rabbitmq": {
    ...RABBITMQ,
    setUp: BROKER_ACCOUNT,
    obstacle: /host name node1 is part of \/var\/lib\/rabbitmq\/mnesia\/rabbit@node1/,
  },
  "rabbitmq-with-fixed-name": {
    ...RABBITMQ,
    setUp: `systemctl stop rabbitmq-server; rm -r /var/lib/rabbitmq/mnesia/*
      echo NODENAME=rabbit@localhost >>/etc/rabbitmq/rabbitmq-env.conf
      systemctl start rabbitmq-server; ${BROKER_ACCOUNT}`,
  },
};
