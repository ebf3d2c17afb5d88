/**
 * Prints the nftables rules that keep tasks from reaching Prometheus and other managers under Compose. Those share a network
 * with the manager, and so may an operator's own services, such as a database for tests. Someone else's code, which has a
 * group of `UNTRUSTED_CLONE_IDS`, reaches only public addresses and those that the operator has listed.
 *
 * Containers' addresses change, so the rules name none. Prometheus and metrics are recognised by their ports. A task's other
 * packets to that network get a mark in their IP header, and every manager refuses packets with this mark.
 */
import { networkInterfaces } from "node:os";
import { UNTRUSTED_NETWORKS } from "../../services/manager/untrusted-networks.ts";
import { CLONE_IDS, TASK_UIDS, UNTRUSTED_CLONE_IDS } from "../../services/manager/user-ids.ts";
import { nonPublicNetworks } from "../../services/manager/sandbox/networks.ts";

const PROMETHEUS_PORT = 9090;
const METRICS_PORT = 9464;
/** On several machines, each publishes its daemons' metrics on its private address. */
const PUBLISHED_METRICS_PORTS = "19464-19999";
const PRIVATE_NETWORKS = "10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16";
/** A DSCP value that RFC 2474 leaves for local use. */
const MARK = 3;

const networkRules = Object.values(networkInterfaces())
  .flatMap((addresses = []) => addresses.filter(({ internal }) => !internal))
  .flatMap(({ family, cidr }) => {
    const protocol = family === "IPv4" ? "ip" : "ip6";
    return [
      `${protocol} daddr ${cidr} tcp dport { ${PROMETHEUS_PORT}, ${METRICS_PORT} } reject with tcp reset`,
      `${protocol} daddr ${cidr} ${protocol} dscp set ${MARK}`,
    ];
  });

const ruleFor = (network: string, verdict: string): string =>
  `${network.includes(":") ? "ip6" : "ip"} daddr ${network} ${verdict}`;

const allowed = UNTRUSTED_NETWORKS.schema.parse(process.env[UNTRUSTED_NETWORKS.env]?.trim() || undefined) ?? [];
const untrustedRules = [
  ...allowed.map((network) => ruleFor(network, "return")),
  ...nonPublicNetworks().map((network) => ruleFor(network, "reject")),
];

process.stdout.write(`table inet cotal {
  chain untrusted {
    ${untrustedRules.join("\n    ")}
  }
  chain tasks {
    oif lo tcp dport ${METRICS_PORT} reject with tcp reset
    oif lo accept
    meta skgid ${UNTRUSTED_CLONE_IDS.first}-${UNTRUSTED_CLONE_IDS.last} jump untrusted
    ip daddr { ${PRIVATE_NETWORKS} } tcp dport ${PUBLISHED_METRICS_PORTS} reject with tcp reset
    ${networkRules.join("\n    ")}
  }
  chain output {
    type filter hook output priority 0
    meta skuid ${TASK_UIDS.first}-${CLONE_IDS.last} jump tasks
  }
  chain input {
    type filter hook input priority 0
    ct state established,related accept
    ip dscp ${MARK} reject
    ip6 dscp ${MARK} reject
  }
}
`);
