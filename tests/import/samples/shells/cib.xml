<cib>
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair name="stonith-enabled" value="false" id="cib-bootstrap-options-stonith-enabled" />
        <nvpair name="cluster-name" value="shop" id="cib-bootstrap-options-cluster-name" />
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="node1" />
      <node id="2" uname="node2" />
    </nodes>
    <resources>
      <primitive id="db" class="ocf" provider="heartbeat" type="pgsql">
        <instance_attributes id="db-instance_attributes">
          <nvpair name="pgdata" value="/srv/pg data" id="db-instance_attributes-pgdata" />
        </instance_attributes>
        <operations>
          <op name="monitor" interval="30s" id="db-monitor-30s">
            <instance_attributes id="db-monitor-30s-instance_attributes">
              <nvpair name="OCF_CHECK_LEVEL" value="10"
                id="db-monitor-30s-instance_attributes-OCF_CHECK_LEVEL" />
            </instance_attributes>
          </op>
          <op name="start" timeout="2min" interval="0" id="db-start-0" />
        </operations>
        <meta_attributes id="db-meta_attributes">
          <nvpair name="migration-threshold" value="1"
            id="db-meta_attributes-migration-threshold" />
        </meta_attributes>
      </primitive>
      <primitive id="app" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="15s" id="app-monitor-15s" />
        </operations>
      </primitive>
      <primitive id="mail" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="15s" id="mail-monitor-15s" />
        </operations>
      </primitive>
      <primitive id="report" class="ocf" provider="heartbeat" type="Dummy">
        <operations>
          <op name="monitor" interval="1min" id="report-monitor-1min" />
        </operations>
      </primitive>
      <group id="web">
        <meta_attributes id="web-meta_attributes">
          <nvpair name="resource-stickiness" value="10"
            id="web-meta_attributes-resource-stickiness" />
        </meta_attributes>
        <primitive id="fs" class="ocf" provider="heartbeat" type="Filesystem">
          <instance_attributes id="fs-instance_attributes">
            <nvpair name="device" value="/dev/drbd0" id="fs-instance_attributes-device" />
            <nvpair name="directory" value="/srv" id="fs-instance_attributes-directory" />
            <nvpair name="fstype" value="ext4" id="fs-instance_attributes-fstype" />
          </instance_attributes>
          <operations>
            <op name="monitor" interval="20s" id="fs-monitor-20s" />
          </operations>
        </primitive>
        <primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="vip-instance_attributes">
            <nvpair name="ip" value="192.0.2.3" id="vip-instance_attributes-ip" />
            <nvpair name="cidr_netmask" value="24" id="vip-instance_attributes-cidr_netmask" />
          </instance_attributes>
          <operations>
            <op name="monitor" interval="10s" timeout="20s" id="vip-monitor-10s" />
          </operations>
        </primitive>
      </group>
      <clone id="data">
        <meta_attributes id="data-meta_attributes">
          <nvpair name="promotable" value="true" id="data-meta_attributes-promotable" />
          <nvpair name="promoted-max" value="1" id="data-meta_attributes-promoted-max" />
          <nvpair name="notify" value="true" id="data-meta_attributes-notify" />
        </meta_attributes>
        <primitive id="drbd" class="ocf" provider="linbit" type="drbd">
          <instance_attributes id="drbd-instance_attributes">
            <nvpair name="drbd_resource" value="r0" id="drbd-instance_attributes-drbd_resource" />
          </instance_attributes>
          <operations>
            <op name="monitor" interval="29s" role="Promoted" id="drbd-monitor-29s" />
            <op name="monitor" interval="31s" role="Unpromoted" id="drbd-monitor-31s" />
          </operations>
        </primitive>
      </clone>
      <clone id="pings">
        <primitive id="ping" class="ocf" provider="pacemaker" type="ping">
          <instance_attributes id="ping-instance_attributes">
            <nvpair name="host_list" value="192.0.2.253 192.0.2.254"
              id="ping-instance_attributes-host_list" />
          </instance_attributes>
        </primitive>
      </clone>
    </resources>
    <constraints>
      <rsc_location id="home" rsc="web" score="500" node="node2" />
      <rsc_location id="connected" rsc="web">
        <rule score="-INFINITY" boolean-op="or" id="connected-rule">
          <expression operation="not_defined" attribute="pingd" id="connected-rule-expression" />
          <expression operation="lte" attribute="pingd" value="0"
            id="connected-rule-expression-0" />
        </rule>
      </rsc_location>
      <rsc_location id="not-there" rsc="report" score="-INFINITY" node="node2" />
      <rsc_colocation id="with-data" score="INFINITY" rsc="web" with-rsc="data"
        with-rsc-role="Promoted" />
      <rsc_colocation id="together" score="INFINITY">
        <resource_set id="together-0">
          <resource_ref id="app" />
          <resource_ref id="db" />
          <resource_ref id="web" />
        </resource_set>
      </rsc_colocation>
      <rsc_colocation id="apart" score="-INFINITY" rsc="mail" with-rsc="report" />
      <rsc_order id="data-first" kind="Mandatory" first="data" first-action="promote" then="web"
        then-action="start" />
      <rsc_order id="chain" kind="Mandatory">
        <resource_set id="chain-0">
          <resource_ref id="web" />
          <resource_ref id="db" />
          <resource_ref id="app" />
        </resource_set>
      </rsc_order>
      <rsc_order id="later" kind="Optional" first="web" then="report" />
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc-options">
        <nvpair name="failure-timeout" value="10min" id="rsc-options-failure-timeout" />
      </meta_attributes>
    </rsc_defaults>
  </configuration>
  <status />
</cib>
