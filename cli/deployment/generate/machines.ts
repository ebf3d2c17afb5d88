/** Lays out what only a deployment on three machines needs: the copying of keys, and monitoring. */
import { KEY_COPY_PORT } from "../../../shared/identity/keys/copy-port.ts";
import { DAEMON_NAMES } from "../../../shared/identity/keys/daemons.ts";
import { BROKERS, FIRST_BROKER } from "../description.ts";
import { Label } from "../docker-facts.ts";
import { RECOVERY_KEY, clusterKeysOf } from "./cluster-keys.ts";
import { addInstance } from "./instances.ts";
import { type Layout, bind, publish, volume } from "./layout.ts";

const METRICS_PORT = 9464;
const FIRST_METRICS_HOST_PORT = 19_464;
const KEY_COPY = volume("key-copy", "/copy");
const BROKER_TRUST = volume("broker-trust", "/broker/trust");

export function layOutMachines(layout: Layout): void {
  const firstAddress = layout.addressOf(FIRST_BROKER);
  if (firstAddress === undefined) return;
  const renewer = layout.place("renewer");
  renewer.environment["COTAL_RENEWER_RECOVERY_KEY_FILE"] = "/recovery.key";
  renewer.volumes.push(bind(RECOVERY_KEY, "/recovery.key"), KEY_COPY, { ...BROKER_TRUST, read_only: true });
  for (const machine of layout.machines) {
    const keys = addInstance(layout, machine, "keys", "keys");
    keys.volumes.push(bind(clusterKeysOf(machine), "/cluster"));
    if (machine === FIRST_BROKER) {
      keys.volumes.push({ ...KEY_COPY, read_only: true });
      keys.ports = [publish(firstAddress, KEY_COPY_PORT)];
      continue;
    }
    const daemons = DAEMON_NAMES.filter((name) => name !== "manager");
    keys.volumes.push(KEY_COPY, BROKER_TRUST, ...daemons.map((name) => volume(`keys-${name}`, `/keys/${name}`)));
    keys.environment["COTAL_KEYS_SOURCE"] = firstAddress;
    const proxy = addInstance(layout, machine, "proxy", "proxy");
    Object.assign(proxy.environment, { COTAL_MONITORED: "", COTAL_ALERTMANAGER: "", COTAL_BACKUP_MAX_AGE_HOURS: "" });
  }
  publishMetrics(layout);
  if ("alertmanager" in layout.base.services) watchFirstMachine(layout, firstAddress);
}

/** The first machine has Prometheus, so the second reports its loss, through an Alertmanager of its own. */
function watchFirstMachine(layout: Layout, address: string): void {
  const [, machine] = BROKERS;
  addInstance(layout, machine, "alertmanager", "alertmanager");
  const settings = { COTAL_ALERTMANAGER: "true", COTAL_FIRST_MACHINE: address };
  Object.assign(layout.place("proxy", { machine }).environment, settings);
}

/** Compose's DNS ends at the machine, so Prometheus reads the other machines' addresses from a file. */
function publishMetrics(layout: Layout): void {
  const groups: object[] = [{ targets: [`keys:${METRICS_PORT}`], labels: { job: "keys" } }];
  for (const service of layout.services.filter(({ machine }) => machine !== FIRST_BROKER)) {
    const address = layout.addressOf(service.machine);
    const port = layout.portFor(`${service.name}:${METRICS_PORT}`, FIRST_METRICS_HOST_PORT);
    service.ports = [...layout.portsOf(service), publish(address, port, METRICS_PORT)];
    groups.push({ targets: [`${address}:${port}`], labels: { job: service.labels[Label.InstanceOf] } });
  }
  layout.files.set(`${layout.folder}/targets/machines.json`, `${JSON.stringify(groups, undefined, 2)}\n`);
  layout.place("prometheus").volumes.push(bind(`${layout.folder}/targets`, "/etc/prometheus-targets"));
}
