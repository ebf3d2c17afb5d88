/** Checks the chart's alerts, and evaluates with promtool those that differ from the alerts of Compose. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { blockWith } from "../../test/support/programs/documented.ts";
import { type Cluster, NAMESPACE } from "./api-server.ts";
import { RELEASE } from "./release.ts";
import type { Sandbox } from "./sandbox.ts";

type Rule = { alert?: string; record?: string; expr: string; annotations?: { runbook_url: string } };
type RuleFile = { groups: { rules: Rule[] }[] };
type Routes = { inhibit_rules: [{ source_matchers: string[]; target_matchers: string[] }] };

const GIB = 2 ** 30;
const OWN = `namespace="${NAMESPACE}"`;

const rulesOf = ({ groups }: RuleFile): Rule[] => groups.flatMap(({ rules }) => rules);

/** The release must have the values of `ci/full-values.yaml`, and the instances of `checkScaling`. */
export function checkAlerts({ list, sandbox }: Cluster): void {
  const [{ spec } = assert.fail("no PrometheusRule")] = list<{ spec: RuleFile }>("prometheusrules");
  const names = (file: RuleFile) => rulesOf(file).map(({ alert, record }) => alert ?? record);
  const ofCompose = names(parse(readFileSync("deploy/rules.yml", "utf8")) as RuleFile);
  assert.deepEqual(
    names(spec),
    ofCompose.filter(
      (name) => !["CotalBrokerCertificateEnds", "CotalA2aCertificateEnds", "CotalBackupOld"].includes(name ?? ""),
    ),
  );
  for (const { alert, expr, annotations } of rulesOf(spec)) {
    assert(expr.includes(OWN) && !expr.replaceAll(`{${OWN},`, "").includes("{"), `not limited to the release: ${expr}`);
    assert.doesNotMatch(expr, /proxy/, "needs the proxy of Compose");
    if (annotations === undefined) continue;
    assert.equal(annotations.runbook_url, `https://example.com/cotal/docs/operate/alerts.md#${alert?.toLowerCase()}`);
  }
  evaluate(sandbox, spec);
  checkInhibitRule();
}

function evaluate(sandbox: Sandbox, rules: RuleFile): void {
  const instance = (job: string, id: string, space = "main"): Record<string, number> => ({
    [`cotal_${job}_check_state{${OWN},service="${RELEASE}-pods",job="${job}",instance="${id}",check="loop:space:${space}"}`]: 1,
  });
  const volume = (pod: string, usedGib: number, freeGib: number): Record<string, number> => ({
    [`kubelet_volume_stats_used_bytes{${OWN},persistentvolumeclaim="data-${pod}"}`]: usedGib * GIB,
    [`kubelet_volume_stats_available_bytes{${OWN},persistentvolumeclaim="data-${pod}"}`]: freeGib * GIB,
  });
  const memory = (pod: string, gib: number): Record<string, number> => ({
    [`container_memory_rss{${OWN},pod="${pod}",container="broker"}`]: gib * GIB,
  });
  const pods = (trust: number, web: number): Record<string, number> => ({
    [`kube_statefulset_status_replicas_ready{${OWN},statefulset="${RELEASE}-trust"}`]: trust,
    [`kube_deployment_status_replicas_available{${OWN},deployment="${RELEASE}-console"}`]: web,
  });
  const serving = instance("delivery", "a");
  const [first, second] = [`${RELEASE}-broker-0`, `${RELEASE}-broker-1`];
  const own = (metric: string, labels: string, service = `${RELEASE}-pods`): Record<string, number> => ({
    [`cotal_${metric}{${OWN},service="${service}",${labels}}`]: 1,
  });
  const fault = (state: string, service?: string): Record<string, number> =>
    own("provisioner_broker_fault", `server="${first}",state="${state}"`, service);
  const cases = [
    expectAlert("CotalBrokerMissing", fault("missing", "other-pods")),
    expectAlert("CotalBrokerMissing", fault("missing"), `severity="critical",server="${first}"`),
    expectAlert("CotalBrokerIsolated", fault("isolated"), `severity="critical",server="${first}"`),
    expectAlert(
      "CotalStreamsLost",
      own("provisioner_lost_streams", 'space="main"'),
      'severity="critical",space="main"',
    ),
    expectAlert(
      "CotalPermissionViolation",
      own("workflow_permission_violations_total", 'job="workflow",class="own"'),
      'severity="warning",job="workflow"',
    ),
    expectAlert("CotalInstanceLost", { ...serving, ...instance("delivery", "b"), ...instance("manager", "c") }),
    expectAlert("CotalInstanceLost", serving, 'severity="warning",job="delivery",space="main"'),
    expectAlert(
      "CotalInstanceLost",
      { ...instance("workflow", "a", "lab"), ...instance("workflow", "b", "lab") },
      'severity="warning",job="workflow",space="lab"',
    ),
    expectAlert("CotalServiceDown", { ...serving, ...pods(1, 1) }),
    expectAlert("CotalServiceDown", pods(0, 0)),
    expectAlert("CotalServiceDown", { ...serving, ...pods(0, 1) }, 'severity="critical",job="trust"'),
    expectAlert("CotalServiceDown", { ...serving, ...pods(1, 0) }, 'severity="critical",job="console"'),
    expectAlert("CotalBrokerDisk", { ...volume(first, 15, 10), ...volume("other-broker-0", 25, 0) }),
    // Near `maxFileStore`, and near the end of a smaller volume.
    expectAlert("CotalBrokerDisk", volume(first, 17, 8), `severity="warning",server="${first}"`),
    expectAlert("CotalBrokerDisk", volume(second, 9, 1), `severity="warning",server="${second}"`),
    expectAlert("CotalBrokerMemory", { ...memory(first, 0.79), ...memory("other-broker-0", 1) }),
    expectAlert("CotalBrokerMemory", memory(first, 0.81), `severity="warning",server="${first}"`),
  ];
  const ruleFile = sandbox.write("rules.yml", JSON.stringify(rules));
  const tests = { rule_files: [ruleFile], evaluation_interval: "15s", tests: cases };
  sandbox.run(["promtool", "test", "rules", sandbox.write("rules.test.yml", JSON.stringify(tests))]);
}

/** A promtool test with constant series. Without `labels`, the alert must not fire. */
function expectAlert(alert: string, series: Record<string, number>, labels?: string): object {
  const expr = `ALERTS{alertname="${alert}",alertstate="firing"}`;
  const sample = { labels: expr.replace("}", `,${OWN},service="${RELEASE}-pods",${labels}}`), value: 1 };
  return {
    interval: "15s",
    input_series: Object.entries(series).map(([name, value]) => ({ series: name, values: `${value}x8` })),
    promql_expr_test: [{ expr, eval_time: "1m", exp_samples: labels === undefined ? [] : [sample] }],
  };
}

/** The manual's rule is that of Compose, limited to one release in an Alertmanager that has other alerts too. */
function checkInhibitRule(): void {
  const [compose] = (parse(readFileSync("deploy/alertmanager/routes.yml", "utf8")) as Routes).inhibit_rules;
  const target_matchers = ['alertname=~"Cotal.+"', ...compose.target_matchers];
  assert.deepEqual(parse(blockWith("reference/kubernetes.md", "inhibit_rules")), {
    inhibit_rules: [{ ...compose, target_matchers, equal: ["namespace", "service"] }],
  });
}
