/** Lays out the brokers, their configuration, and the addresses by which the other services reach them. */
import { relative } from "node:path";
import { ROUTE_PINGS } from "../../../services/trust/server-config.ts";
import { BROKERS, FIRST_BROKER } from "../description.ts";
import { Label, requireService } from "../docker-facts.ts";
import { clusterKeysOf } from "./cluster-keys.ts";
import { type Layout, type Placed, bind, publish, volume } from "./layout.ts";

const [CLIENT_PORT, ROUTE_PORT] = [4222, 6222];
const CONFIG_FOLDER = "/etc/nats";
const COMMON_CONFIG = "nats-server.conf";
const SHIPPED_CONFIGS = [COMMON_CONFIG, "nats-tls.conf", "nats-cluster.conf"];

/** As in deploy/nats-tls.conf. */
const CLIENT_TLS =
  'tls { cert_file: "/etc/nats/tls/broker.pem", key_file: "/etc/nats/tls/broker.key", timeout: 5, handshake_first: "auto" }';
/** nats-server always asks the other end of a route for its certificate, so routes need no password. */
const ROUTE_TLS =
  'tls { cert_file: "/cluster/cert.pem", key_file: "/cluster/key.pem", ca_file: "/cluster/ca.pem", timeout: 5 }';

/** As in deploy/nats-cluster.conf and deploy/cluster.yml. */
const LAME_DUCK = {
  config: 'lame_duck_grace_period: "2s", lame_duck_duration: "30s"',
  stop: { stop_signal: "SIGUSR2", stop_grace_period: "60s" },
};

/** The file that an overlay of the operator's makes the broker read. */
function ownConfig({ base }: Layout): string | undefined {
  const file = relative(CONFIG_FOLDER, requireService(base, FIRST_BROKER).command?.[1] ?? "");
  return SHIPPED_CONFIGS.includes(file) ? undefined : file;
}

const hasClusterOverlay = ({ base }: Layout): boolean => "broker-2" in base.services;
const hasTlsOverlay = ({ base }: Layout): boolean =>
  base.services["cli"]?.environment["COTAL_SERVER"]?.startsWith("tls://") === true;
const usesTls = (layout: Layout): boolean => layout.description.tls || hasTlsOverlay(layout);

/** Whether the generated configuration must add TLS with the certificate in deploy/tls. */
export function addsClientTls(layout: Layout): boolean {
  if (!hasTlsOverlay(layout)) return layout.description.tls;
  return ownConfig(layout) === undefined && brokersOf(layout).length > 1;
}

export const brokersOf = (layout: Layout): readonly string[] =>
  layout.description.cluster !== undefined || hasClusterOverlay(layout) ? BROKERS : [FIRST_BROKER];

export const dataVolume = (clusterNumber: number, broker: string): string => `cluster-${clusterNumber}-${broker}`;

function firstPort({ base }: Layout): { readonly address: string | undefined; readonly port: number } {
  const found = requireService(base, FIRST_BROKER).ports.find(({ target }) => target === CLIENT_PORT);
  return { address: found === undefined ? "127.0.0.1" : found.host_ip, port: Number(found?.published) || CLIENT_PORT };
}

export const isEveryAddress = (address: string | undefined): boolean => address === undefined || address === "0.0.0.0";

function hostPort(layout: Layout, broker: string): number {
  const { port } = firstPort(layout);
  return layout.machines.includes(broker) ? port : layout.portFor(`${broker}:${CLIENT_PORT}`, port + 1);
}

/** The `host:port` at which clients outside the deployment reach a broker of a cluster. */
function outsideAddress(layout: Layout, broker: string): string {
  const { COTAL_AUTH_CLIENT_SERVERS: announced } = requireService(layout.base, "auth-edge").environment;
  const publicHost = URL.parse(announced?.split(",")[0] ?? "")?.hostname;
  const { address } = firstPort(layout);
  const host = layout.addressOf(broker) ?? (publicHost || (isEveryAddress(address) ? "127.0.0.1" : address));
  return `${host}:${hostPort(layout, broker)}`;
}

const urlOf = (layout: Layout, address: string): string => `${usesTls(layout) ? "tls" : "nats"}://${address}`;

export const outsideUrls = (layout: Layout): string[] =>
  BROKERS.map((broker) => urlOf(layout, outsideAddress(layout, broker)));

/** Call it after every other service has been laid out. */
export function layOutBrokers(layout: Layout): void {
  const { cluster } = layout.description;
  if (cluster === undefined && !addsClientTls(layout)) return;
  for (const name of brokersOf(layout)) {
    const machine = layout.machines.includes(name) ? name : FIRST_BROKER;
    const broker = layout.place(name, { machine, from: name in layout.base.services ? name : FIRST_BROKER });
    configure(layout, broker);
    if (cluster !== undefined) joinCluster(layout, broker, cluster.number);
  }
  if (cluster !== undefined) {
    const settings = { COTAL_CLUSTER_NUMBER: String(cluster.number), COTAL_BROKERS: BROKERS.join(",") };
    Object.assign(layout.place("trust").environment, settings);
  }
  for (const [name, { environment }] of Object.entries(layout.base.services))
    if ("COTAL_SERVERS" in environment || "COTAL_SERVER" in environment) layout.place(name);
  for (const service of layout.services) connectToBrokers(layout, service);
}

function configure(layout: Layout, broker: Placed): void {
  const lines = [
    `include ${JSON.stringify(ownConfig(layout) ?? COMMON_CONFIG)}`,
    ...(addsClientTls(layout) ? [CLIENT_TLS] : []),
    ...clusterConfig(layout, broker.name),
    ...(brokersOf(layout).length > 1 ? [LAME_DUCK.config] : []),
  ];
  const file = `${layout.folder}/${broker.name}.conf`;
  layout.files.set(file, `${lines.join("\n")}\n`);
  broker.command = ["-c", `${CONFIG_FOLDER}/generated.conf`];
  broker.volumes.push(bind(file, `${CONFIG_FOLDER}/generated.conf`));
  if (addsClientTls(layout)) broker.volumes.push(bind("deploy/tls", `${CONFIG_FOLDER}/tls`));
}

function clusterConfig(layout: Layout, name: string): string[] {
  if (layout.description.cluster === undefined)
    return hasClusterOverlay(layout) ? ["cluster { include trust/cluster.conf }"] : [];
  const routeTo = (broker: string): string => `${layout.addressOf(broker) ?? broker}:${ROUTE_PORT}`;
  return [
    `client_advertise: "${outsideAddress(layout, name)}"`,
    "cluster {",
    `  name: cotal, listen: "0.0.0.0:${ROUTE_PORT}", advertise: "${routeTo(name)}"`,
    `  routes: ${JSON.stringify(BROKERS.map((broker) => `nats://${routeTo(broker)}`))}`,
    `  ${ROUTE_PINGS}`,
    `  ${ROUTE_TLS}`,
    "}",
  ];
}

function joinCluster(layout: Layout, broker: Placed, clusterNumber: number): void {
  const { name, machine } = broker;
  const data = dataVolume(clusterNumber, name);
  broker.environment["NATS_SERVER_NAME"] = name;
  broker.stop = LAME_DUCK.stop;
  broker.labels[Label.InstanceOf] = FIRST_BROKER;
  broker.volumes.push(volume(data, "/data"), bind(clusterKeysOf(name), "/cluster"));
  publishPorts(layout, broker);
  // A new volume gets its owner from Cotal's image, so one of Cotal's services mounts it first.
  const mount = volume(data, `/broker/data${name.slice(FIRST_BROKER.length)}`);
  if (machine !== FIRST_BROKER) layout.place("keys", { machine }).volumes.push({ ...mount, read_only: true });
  else {
    layout.place("trust").volumes.push(mount);
    layout.place("spaces").waitsFor.push(name);
  }
}

function publishPorts(layout: Layout, broker: Placed): void {
  const [{ address }, port] = [firstPort(layout), hostPort(layout, broker.name)];
  const own = layout.addressOf(broker.name);
  const ports = broker.name === FIRST_BROKER ? [...layout.portsOf(broker)] : [publish(address, port, CLIENT_PORT)];
  if (own !== undefined) ports.push(publish(own, ROUTE_PORT));
  if (own !== undefined && !isEveryAddress(address) && address !== own) ports.push(publish(own, port, CLIENT_PORT));
  if (own !== undefined || broker.name !== FIRST_BROKER) broker.ports = ports;
}

function connectToBrokers(layout: Layout, service: Placed): void {
  const { environment, networks } = requireService(layout.base, service.from);
  const isLocal = (broker: string): boolean => broker === service.machine || layout.machines.length === 1;
  const addressOf = (broker: string): string =>
    isLocal(broker) ? `${broker}:${CLIENT_PORT}` : outsideAddress(layout, broker);
  if ("COTAL_SERVER" in environment) service.environment["COTAL_SERVER"] = urlOf(layout, addressOf(FIRST_BROKER));
  else if (!("COTAL_SERVERS" in environment)) return;
  const urls = brokersOf(layout).map((broker) => urlOf(layout, addressOf(broker)));
  service.environment["COTAL_SERVERS"] = urls.join(",");
  if ("COTAL_REPLICAS" in environment && urls.length > 1) service.environment["COTAL_REPLICAS"] = "3";
  const canLeaveMachine = "outside" in networks || "agents" in networks;
  if (layout.machines.length > 1 && !canLeaveMachine) service.networks.push("outside");
}
