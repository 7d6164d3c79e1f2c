/** The outcomes of the keepalived settings that are not translated. */

import {
  AUTHENTICATED,
  changesFailover,
  notCarried,
  notNeeded,
  onlyDiffers,
  UNICAST,
} from "../tree/reasons.ts";

/** For statements at any depth. The first match applies. */
export const REASONS = [
  notNeeded("authentication|auth_type|auth_pass", AUTHENTICATED),
  notNeeded(
    "virtual_router_id|version|vrrp_version|(vrrp_)?skip_check_adv_addr|vrrp_check_unicast_src|" +
      "check_unicast_src|native_ipv6|vrrp_iptables|vrrp_ipsets|lvs_id|debug|" +
      "(vrrp_)?(lower_prio_no_advert|higher_prio_send_advert)|vrrp_(garp|gna)_interval 0(\\.0+)?",
    "it applies only to VRRP or to keepalived itself",
  ),
  notNeeded("vrrp_mcast_group[46]", UNICAST),
  notNeeded(
    "max_auto_priority|vrrp_priority|vrrp_rt_priority|vrrp_no_swap",
    "the agent uses real-time scheduling by default",
  ),
  notNeeded("vmac_xmit_base", "heartbeats always use the node's own MAC address"),
  notNeeded(
    "(vrrp_)?garp_master_(delay (5|10)|refresh_repeat 1)",
    "an address is announced again after 5 s and 10 s, and once in each announce_interval",
  ),
  notNeeded("accept", "the active node always accepts packets for its virtual IP addresses"),
  notNeeded("dynamic_interfaces", "an interface needs to exist only when the group starts"),
  notCarried(
    "enable_script_security",
    "bascule does not check who can modify the scripts; make them writable only by root",
  ),
  onlyDiffers(
    "vrrp_strict|strict_mode|no_accept",
    "bascule adds no firewall rules, so the node accepts all packets for its virtual IP addresses",
  ),
  notCarried(
    "notification_email(_from)?|smtp_\\w+|no_email_faults",
    "no mail is sent; to be notified of failovers, add a mail channel to [notify]",
  ),
  onlyDiffers(
    "(vrrp_)?(garp|gna)_\\w+|garp_group",
    "an address is announced announce_count times when it starts, again after 5 s and 10 s, and " +
      "once in each announce_interval",
  ),
  changesFailover(
    "(vrrp_)?track_(file|bfd)|bfd_instance",
    "this is not tracked; write a command for it in [checks], or make the service a resource",
  ),
  notCarried(
    "notify_(deleted|master_rx_lower_pri)|(vrrp_)?notify_fifo(_script)?",
    "hooks have no such event and write to no FIFO; see [hooks] for the available events",
  ),
  changesFailover(
    "virtual_rules",
    "the rules are not added; write a resource of kind command that adds them",
  ),
  changesFailover(
    "static_(ipaddress|routes|rules)",
    "keepalived set these on every node; add them to the nodes' network configuration",
  ),
  notCarried(
    "use_vmac(_addr)?|use_ipvlan|vmac_\\w+",
    "this is not imported; to give an address a virtual MAC address, set its mac",
  ),
  notNeeded("virtual_server_group|lvs_\\w+", "the files have no virtual_server"),
];
