/** An example holder for each implemented profile, used by the profiles page and the permission tests. */
import { inboxOf } from "../../shared/core/contract/broker-subjects.ts";
import type { BuiltProfile, ScopeOf } from "../../shared/profiles/matrix.ts";
import type { HolderScope } from "../../shared/core/contract/permission-row.ts";

const SPACE = "main";
const OWNER = "u_aaaaaaaaaaaaaaaaaaaaaaaaaa";
const NONCE = "nnnnnnnnnnnnnnnnnnnnnnnnnn";

function holder(actor: string, uid: string): HolderScope {
  return { space: SPACE, holder: { principal: { owner: OWNER, actor }, uid }, inboxNonce: NONCE };
}

const alice = holder("alice", "alicealicealicealicealicea");
const LAPTOP = "laptoplaptoplaptoplaptopla";
const remoteManager = { ...holder(`svc_${LAPTOP}`, LAPTOP), instanceId: LAPTOP, epoch: 3 };

export const EXAMPLE_HOLDERS: { readonly [Name in BuiltProfile]: ScopeOf<Name> } = {
  agent: {
    ...alice,
    allowSubscribe: ["general", "team.>"],
    allowPublish: ["general"],
    role: "reviewer",
    commands: [
      { endpoint: "com.example.echo", command: "say", scatter: true },
      { endpoint: "com.example.echo", command: "stop", modes: ["self", "owner", "any"], scatter: true },
    ],
    serves: true,
  },
  observer: holder("watcher", "watcherwatcherwatcherwatch"),
  admin: holder("admin", "adminadminadminadminadmina"),
  operator: holder("operator", "operatoroperatoroperatorop"),
  "channel-writer": holder("writer", "writerwriterwriterwriterwr"),
  "channel-purger": holder("purger", "purgerpurgerpurgerpurgerpu"),
  purger: holder("purger", "purgerpurgerpurgerpurgerpu"),
  deployer: holder("deployer", "deployerdeployerdeployerde"),
  "manager-caller": {
    ...holder("caller", "callercallercallercallerca"),
    managerInstanceId: "managermanagermanagermanag",
    capabilities: ["spawn"],
  },
  "session-caller": {
    ...holder("caller", "callercallercallercallerca"),
    session: { endpoint: "manager", sessionId: "sessionsessionsessionses", epoch: 3 },
  },
  "session-server": {
    ...holder("manager", "managermanagermanagermanag"),
    session: { endpoint: "manager", sessionId: "sessionsessionsessionses", epoch: 3 },
  },
  "session-writer": holder("auth", "sessionsessionsessionsessi"),
  "handle-holder": {
    ...holder("borrower", "borrowerborrowerborrowerbo"),
    commands: [{ endpoint: "com.example.echo", command: "say", capability: "com.example.echo", journal: false }],
  },
  "exact-caller": {
    ...holder("oncall", "oncalloncalloncalloncallon"),
    permit: {
      endpoint: "com.example.echo",
      command: "stop",
      target: { ...alice.holder.principal, uid: alice.holder.uid },
    },
  },
  "transfer-writer": {
    ...holder("sender", "sendersendersendersenderse"),
    transferWriter: { instanceId: "managermanagermanagermanag", hex: "ab".repeat(32) },
  },
  "dm-reader": alice,
  "manager-service": alice,
  "remote-manager": remoteManager,
  "control-manager": remoteManager,
  "environment-bootstrap": holder(`manager_bootstrap_${LAPTOP}`, LAPTOP),
  service: {
    ...holder("svc_instanceinstanceinstancein", "instanceinstanceinstancein"),
    endpoint: "com.example.echo",
    instanceId: "instanceinstanceinstancein",
    epoch: 1,
    commands: ["say", "stop"],
  },
  probe: holder("probe", "probeprobeprobeprobeprobep"),
  provisioner: {
    ...holder("provisioner", "provisionerprovisionerprov"),
    instanceId: "instanceinstanceinstancein",
    epoch: 1,
  },
  "provisioner-desk": {
    ...holder("provisioner", "provisionerprovisionerprov"),
    instanceId: "instanceinstanceinstancein",
    epoch: 1,
  },
  canonicalizer: {
    ...holder("provisioner", "provisionerprovisionerprov"),
    instanceId: "instanceinstanceinstancein",
    epoch: 1,
  },
  ledger: holder("ledger", "ledgerledgerledgerledgerle"),
  registrar: holder("provisioner", "provisionerprovisionerprov"),
  "auth-callout": holder("auth", "authauthauthauthauthauthau"),
  "auth-ledger": holder("auth_ledger", "authledgerauthledgerauthle"),
  "inbox-monitor": holder("auth_ledger", "authledgerauthledgerauthle"),
  "ledger-reader": holder("auth_ledger", "authledgerauthledgerauthle"),
  "jetstream-responder": holder("delivery", "deliverydeliverydeliveryde"),
  "traffic-monitor": holder("delivery", "deliverydeliverydeliveryde"),
  "request-sender": holder("delivery", "deliverydeliverydeliveryde"),
  "ledger-scanner": { ...holder("auth_ledger", "authledgerauthledgerauthle"), scans: "ledger" },
  "auth-edge": holder("auth", "authauthauthauthauthauthau"),
  "auth-server": {
    ...holder("auth", "authauthauthauthauthauthau"),
    instanceId: "authauthauthauthauthauthau",
    epoch: 1,
  },
  delivery: {
    ...holder("delivery", "deliverydeliverydeliveryde"),
    instanceId: "deliverydeliverydeliveryde",
    epoch: 1,
  },
  "delivery-reader": {
    ...holder("delivery", "deliverydeliverydeliveryde"),
    instanceId: "deliverydeliverydeliveryde",
    epoch: 1,
  },
  supervisor: {
    ...holder("manager", "managermanagermanagermanag"),
    instanceId: "instanceinstanceinstancein",
    epoch: 1,
  },
  workflow: { ...holder("workflow", "workflowworkflowworkflowwo"), instanceId: "instanceinstanceinstancein", epoch: 1 },
  "journal-writer": holder("workflow", "workflowworkflowworkflowwo"),
  "run-journal": { ...holder("run_example", "runrunrunrunrunrunrunrunru"), runId: "example" },
  "transfer-creator": { ...holder("provisioner", "provisionerprovisionerprov"), instanceId: LAPTOP },
  "transfer-reader": { ...holder("manager", "managermanagermanagermanag"), instanceId: LAPTOP },
  "run-pruner": holder("workflow", "workflowworkflowworkflowwo"),
  serving: { ...holder("serving", "servingservingservingservi"), instanceId: "servingservingservingservi", epoch: 1 },
  a2a: { ...holder("a2a", "a2aa2aa2aa2aa2aa2aa2aa2aa2"), instanceId: "a2aa2aa2aa2aa2aa2aa2aa2aa2", epoch: 1 },
  "serving-caller": { ...holder("serving", "servingservingservingservi"), endpoint: "com.example.builds" },
  "daemon-entrant": holder("delivery", "deliverydeliverydeliveryde"),
  "credential-requester": holder("manager", "managermanagermanagermanag"),
  "connection-evictor": {
    ...holder("delivery", "deliverydeliverydeliveryde"),
    spaceAccounts: ["FRONT", "STORE", "AUTH"].map((name) => `A${name.padEnd(55, name)}`),
  },
  "membership-rw": holder("delivery", "deliverydeliverydeliveryde"),
  "membership-observer": {
    ...holder("delivery", "deliverydeliverydeliveryde"),
    frontAccount: `A${"FRONT".padEnd(55, "FRONT")}`,
  },
  deprovisioner: { ...holder("deprovisioner", "deprovisionerdeprovisioner"), target: alice.holder },
  "store-cleaner": holder("provisioner", "provisionerprovisionerprov"),
  "history-purger": holder("provisioner", "provisionerprovisionerprov"),
  "state-writer": holder("provisioner", "statestatestatestatestates"),
  "store-upgrader": holder("ledger", "ledgerledgerledgerledgerle"),
  "backup-reader": holder("backup", "backupbackupbackupbackupba"),
  "space-restorer": holder("restore", "restorerestorerestorerest7"),
  "stream-creator": holder("trust", "trusttrusttrusttrusttrustt"),
  "stream-mover": holder("trust", "trusttrusttrusttrusttrustt"),
  "delivery-watcher": { ...holder("trust", "trusttrusttrusttrusttrustt"), inboxes: [inboxOf("CLIENT")] },
  "request-holder": {
    ...holder("launcher", "launcherlauncherlauncherla"),
    operator: holder("operator", "operatoroperatoroperatorop").holder,
  },
  "system-administrator": holder("trust", "trusttrusttrusttrusttrustt"),
};
