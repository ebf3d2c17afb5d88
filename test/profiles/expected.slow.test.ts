/**
 * Compares live credentials with the independent expectations in `expected/`, and checks that the broker enforces them.
 * Does not import the permission matrix.
 */
import { decode } from "@nats-io/jwt";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Credential } from "../../shared/identity/keys/creds.ts";
import { daemonCredential, freshHolder, personOf } from "../support/identity/holders.ts";
import { type Probe, createProber } from "../support/broker/probe.ts";
import { echoHead, putHead } from "../support/identity/heads.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { admin } from "./expected/admin.ts";
import { CAPABILITIES, SCOPE, agent } from "./expected/agent.ts";
import { authCallout } from "./expected/auth-callout.ts";
import { authLedger } from "./expected/auth-ledger.ts";
import { inboxMonitor } from "./expected/inbox-monitor.ts";
import { ledgerScanner } from "./expected/ledger-scanner.ts";
import { authEdge, authServer } from "./expected/auth-server.ts";
import { channelWriter } from "./expected/channel-writer.ts";
import { connectionEvictor, delivery, deliveryReader, membershipObserver, membershipRw } from "./expected/delivery.ts";
import { deprovisioner } from "./expected/deprovisioner.ts";
import { type Expected, type Line, type Person, type Who } from "./expected/kit.ts";
import { jetstreamResponder } from "./expected/jetstream-responder.ts";
import { ledger } from "./expected/ledger.ts";
import { observer } from "./expected/observer.ts";
import { operator } from "./expected/operator.ts";
import { daemonEntrant, registrar } from "./expected/registrar.ts";
import { probe } from "./expected/probe.ts";
import { provisioner, provisionerDesk } from "./expected/provisioner.ts";
import { SERVED, service } from "./expected/service.ts";
import { backupReader, spaceRestorer } from "./expected/keepers.ts";
import { canonicalizer } from "./expected/canonicalizer.ts";
import { stateWriter } from "./expected/state-writer.ts";
import { storeCleaner } from "./expected/store-cleaner.ts";
import { storeUpgrader } from "./expected/store-upgrader.ts";
import { systemAdministrator } from "./expected/system-administrator.ts";
import {
  channelPurger,
  deployer,
  dmReader,
  historyPurger,
  managerCaller,
  purger,
  sessionCaller,
  transferWriter,
} from "./expected/views.ts";
import { a2aServer } from "./expected/a2a.ts";
import { servingCaller, servingGateway } from "./expected/serving.ts";
import { journalWriter, runJournal, workflowFront, workflowStore } from "./expected/workflow.ts";
import { requestHolder } from "./expected/request-holder.ts";
import { environmentBootstrap, remoteManager } from "./expected/remote-manager.ts";
import { streamCreator } from "./expected/stream-creator.ts";
import { deliveryWatcher } from "./expected/delivery-watcher.ts";
import { streamMover } from "./expected/stream-mover.ts";

const SPACE = "main";
const EPOCH = 7;

let space: TestSpace;
let sibling: Person;
let stranger: Person;
let target: Person;

beforeAll(async () => {
  // Daemons of this test live in a space of their own, so that no live one is disturbed.
  space = await startSpace({ spaces: [SPACE, "lab"] });
  sibling = personOf(await space.mint({ actor: "sibling", subscribe: ["general"] }));
  stranger = personOf(await space.mint({ actor: "stranger", owner: "others", subscribe: ["general"] }));
  target = personOf(await space.mint({ actor: "target", space: "lab", subscribe: ["general"] }));
});

afterAll(() => space.stop());

const who = (credential: Credential, at: string): Who => ({
  ...personOf(credential),
  space: at,
  elsewhere: at === SPACE ? "lab" : SPACE,
  sibling,
  stranger,
  epoch: EPOCH,
  userKey: credential.view.userKey,
});

type Side = { readonly allow?: string[]; readonly deny?: string[] };
type Grants = { readonly pub?: Side; readonly sub?: Side; readonly resp?: object };

const written = (line: Line): string =>
  line.op === "sub" && line.queue !== undefined ? `${line.subject} ${line.queue}` : line.subject;
const of = (lines: readonly Line[], op: "pub" | "sub"): string[] =>
  lines
    .filter((line) => line.op === op)
    .map(written)
    .toSorted();

/** A subject that the grant covers, with a valid token for each wildcard. */
function concrete(subject: string): string {
  return subject
    .split(".")
    .map((token) => (token === "*" ? "n".repeat(26) : token === ">" ? "1.1.1.0.0" : token))
    .join(".");
}

const accepted = (line: Line): Probe => (line.op === "pub" ? { op: "pub", subject: concrete(line.subject) } : line);

/** Runs every check on one credential. */
async function expectHeld(credential: Credential, expected: Expected): Promise<void> {
  const grants = decode<Grants>(credential.jwt).nats;
  expect(grants.pub?.allow?.toSorted() ?? []).toEqual(of(expected.must, "pub"));
  expect(grants.sub?.allow?.toSorted() ?? []).toEqual(of(expected.must, "sub"));
  expect(grants.sub?.deny?.toSorted() ?? []).toEqual([...expected.deny].toSorted());
  // To the broker, an empty list allows everything, unless the credential may send replies.
  const isSilent = of(expected.must, "pub").length === 0 && grants.resp === undefined;
  expect(grants.pub?.deny ?? []).toEqual(isSilent ? [">"] : []);
  const prober = createProber(await space.connect(credential));
  expect(await prober.refused(expected.must.map(accepted))).toEqual([]);
  const refused = await prober.refused(expected.mustNot);
  expect(expected.mustNot.filter((line) => !refused.includes(line))).toEqual([]);
  expect(refused.length).toBeGreaterThan(10);
}

describe("clients of front", () => {
  test("W9.05 W9.06 W9.15 W9.16 W9.17 W3.07 W2.07 PD.06 W132.08 W132.11 W10.05 PF.01 agent", async () => {
    await putHead(space, echoHead);
    const { subscribe, publish, role } = SCOPE;
    const credential = await space.mint({ actor: "alice", subscribe, publish, role, capabilities: CAPABILITIES });
    await expectHeld(credential, only(agent(who(credential, SPACE))));
  });

  test("W9.14 W9.15 W132.07 PD.06 PF.01 service, minted for one registered instance", async () => {
    const scope = { ...freshHolder(`u_${"d".repeat(26)}`, "svc"), space: "lab", epoch: EPOCH };
    const credential = await daemonCredential(space, "service", "front", {
      ...scope,
      ...SERVED,
      instanceId: scope.holder.uid,
    });
    await expectHeld(credential, only(service(who(credential, "lab"))));
  });

  test.each(["remote-manager", "control-manager"] as const)("W132.16 %s", async (profile) => {
    const scope = { ...freshHolder(`u_${"d".repeat(26)}`, "svc"), space: "lab", epoch: EPOCH };
    const credential = await daemonCredential(space, profile, "front", { ...scope, instanceId: scope.holder.uid });
    await expectHeld(credential, remoteManager(who(credential, "lab"), profile === "remote-manager"));
  });

  const expectMinted = async (
    profile: "observer" | "admin" | "channel-writer" | "probe",
    expected: (one: Who) => Expected[],
  ) => {
    const credential = await space.mint({ actor: `a_${profile.replace("-", "_")}`, profile });
    await expectHeld(credential, only(expected(who(credential, SPACE))));
  };

  test("W9.07 W9.06 W9.14 W9.15 W9.16 PF.01 observer", async () => {
    await expectMinted("observer", observer);
  });

  test("W9.08 W9.06 W9.14 W9.15 W9.16 PF.01 admin", async () => {
    await expectMinted("admin", admin);
  });

  test("W9.14 W9.15 PF.01 channel-writer", async () => {
    await expectMinted("channel-writer", channelWriter);
  });

  test("W9.14 W9.15 PF.01 probe", async () => {
    await expectMinted("probe", probe);
  });

  test("W9.14 W9.15 PF.01 operator", async () => {
    const credential = space.operator(SPACE);
    await expectHeld(credential, only(operator(who(credential, SPACE))));
  });
});

describe("views, signed directly with the space's key", () => {
  const scope = (actor: string) => ({ ...freshHolder(`u_${"v".repeat(26)}`, actor), space: "lab" });
  const named = { manager: "m".repeat(26), other: "o".repeat(26) };
  const hex = "ab".repeat(32);
  // "sha256:" and the digest, in base64url, as the stock object store spells a name.
  const name = "c2hhMjU2OmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWI=";

  test.each([
    ["channel-purger", channelPurger],
    ["purger", purger],
    ["deployer", deployer],
    ["dm-reader", dmReader],
  ] as const)("W9.11 W9.14 W9.15 W10.10 PF.01 %s", async (profile, expected) => {
    const credential = await daemonCredential(space, profile, "front", scope(profile.replace("-", "_")));
    await expectHeld(credential, only(expected(who(credential, "lab"))));
  });

  test.each([true, false])("W9.12 W9.14 W9.15 W10.11 PF.01 manager-caller, with spawn: %s", async (spawns) => {
    const credential = await daemonCredential(space, "manager-caller", "front", {
      ...scope("caller"),
      managerInstanceId: named.manager,
      capabilities: spawns ? ["admin", "spawn"] : ["admin"],
    });
    await expectHeld(credential, only(managerCaller(who(credential, "lab"), named, spawns)));
  });

  test("W9.14 W9.15 W10.16 PF.01 session-caller", async () => {
    const session = { endpoint: "manager", sessionId: "s".repeat(26), epoch: 3 };
    const credential = await daemonCredential(space, "session-caller", "front", { ...scope("caller"), session });
    await expectHeld(credential, only(sessionCaller(who(credential, "lab"), { id: session.sessionId, epoch: 3 })));
  });

  test("W9.09 W9.14 W9.15 W10.18 PF.01 transfer-writer", async () => {
    const transferWriterClaim = { instanceId: named.manager, hex };
    const credential = await daemonCredential(space, "transfer-writer", "front", {
      ...scope("sender"),
      transferWriter: transferWriterClaim,
    });
    await expectHeld(credential, only(transferWriter(who(credential, "lab"), { ...named, hex, name })));
  });
});

describe("daemons, each with one function", () => {
  const OWNER = `u_${"d".repeat(26)}`;

  test("W9.14 W132.07 PD.06 PA.07 PF.01 provisioner, in front and in the store", async () => {
    const scope = { ...freshHolder(OWNER, "provisioner"), space: "lab", epoch: EPOCH };
    for (const account of ["front", "store"] as const) {
      const credential = await daemonCredential(space, "provisioner", account, {
        ...scope,
        instanceId: scope.holder.uid,
      });
      const expected = provisioner(who(credential, "lab")).find((one) => one.account === account);
      await expectHeld(credential, expected ?? only([]));
    }
    const desk = { ...freshHolder(OWNER, "provisioner"), space: "lab", epoch: EPOCH };
    const second = await daemonCredential(space, "provisioner-desk", "front", { ...desk, instanceId: desk.holder.uid });
    await expectHeld(second, only(provisionerDesk(who(second, "lab"))));
  });

  test("W9.14 W132.07 PD.06 W61.10 PF.01 delivery in front and in the store, and its evictor in the system account", async () => {
    const scope = { ...freshHolder(OWNER, "delivery"), space: "lab", epoch: EPOCH };
    for (const account of ["front", "store"] as const) {
      const serving = await daemonCredential(space, "delivery", account, { ...scope, instanceId: scope.holder.uid });
      const expected = delivery(who(serving, "lab")).find((one) => one.account === account);
      await expectHeld(serving, expected ?? only([]));
    }
    const spaceAccounts = ["F", "S", "A"].map((letter) => `A${letter.repeat(55)}`);
    const evictor = await daemonCredential(space, "connection-evictor", "system", { ...scope, spaceAccounts });
    await expectHeld(evictor, only(connectionEvictor(who(evictor, "lab"), spaceAccounts)));
  });

  test("W9.14 the A2A server, in front and in the store", async () => {
    const scope = { ...freshHolder(OWNER, "a2a"), space: "lab", epoch: EPOCH };
    for (const account of ["front", "store"] as const) {
      const credential = await daemonCredential(space, "a2a", account, { ...scope, instanceId: scope.holder.uid });
      await expectHeld(credential, only(a2aServer(who(credential, "lab")).filter((one) => one.account === account)));
    }
  });

  test("W9.14 the serving gateway, in front and in the store", async () => {
    const scope = { ...freshHolder(OWNER, "serving"), space: "lab", epoch: EPOCH };
    for (const account of ["front", "store"] as const) {
      const credential = await daemonCredential(space, "serving", account, { ...scope, instanceId: scope.holder.uid });
      await expectHeld(
        credential,
        only(servingGateway(who(credential, "lab")).filter((one) => one.account === account)),
      );
    }
    const caller = await daemonCredential(space, "serving-caller", "front", {
      ...scope,
      endpoint: "com.example.builds",
    });
    await expectHeld(caller, servingCaller(who(caller, "lab")));
  });

  test("W9.14 PD.07 mediated reads, served in front with read-only store access", async () => {
    const scope = { ...freshHolder(OWNER, "delivery"), space: "lab", epoch: EPOCH };
    for (const account of ["front", "store"] as const) {
      const serving = { ...scope, instanceId: scope.holder.uid };
      const credential = await daemonCredential(space, "delivery-reader", account, serving);
      const expected = deliveryReader(who(credential, "lab")).find((one) => one.account === account);
      await expectHeld(credential, expected ?? only([]));
    }
  });

  test("W9.14 the answers to JetStream API requests, which write to no stream", async () => {
    const scope = { ...freshHolder(OWNER, "delivery"), space: "lab" };
    for (const account of ["front", "store"] as const) {
      const credential = await daemonCredential(space, "jetstream-responder", account, scope);
      const expected = jetstreamResponder(who(credential, "lab")).find((one) => one.account === account);
      await expectHeld(credential, expected ?? only([]));
    }
  });

  test("W9.14 PF.05 W8.19 the membership feed's observer and writer", async () => {
    const scope = { ...freshHolder(OWNER, "delivery"), space: "lab" };
    const frontAccount = `A${"F".repeat(55)}`;
    const observer = await daemonCredential(space, "membership-observer", "system", { ...scope, frontAccount });
    await expectHeld(observer, only(membershipObserver(who(observer, "lab"), frontAccount)));
    const writer = await daemonCredential(space, "membership-rw", "store", scope);
    await expectHeld(writer, only(membershipRw(who(writer, "lab"))));
  });

  test("W9.14 F1.07 the workflow host, and the journal credential of one run", async () => {
    const fresh = freshHolder(OWNER, "workflow");
    const scope = { ...fresh, space: "lab", epoch: EPOCH, instanceId: fresh.holder.uid };
    for (const [account, expected] of [
      ["front", workflowFront],
      ["store", workflowStore],
    ] as const) {
      const credential = await daemonCredential(space, "workflow", account, scope);
      await expectHeld(credential, expected(who(credential, "lab")));
    }
    const journal = await daemonCredential(space, "run-journal", "store", { ...scope, runId: "mine" });
    await expectHeld(journal, runJournal(who(journal, "lab"), "mine"));
  });

  test("W9.14 the workflow host's journal connection", async () => {
    const scope = { ...freshHolder(OWNER, "workflow"), space: "lab" };
    const credential = await daemonCredential(space, "journal-writer", "store", scope);
    await expectHeld(credential, journalWriter(who(credential, "lab")));
  });

  test("W9.14 PF.01 ledger", async () => {
    const credential = await daemonCredential(space, "ledger", "store", {
      ...freshHolder(OWNER, "ledger"),
      space: "lab",
    });
    await expectHeld(credential, only(ledger(who(credential, "lab"))));
  });

  test("W9.14 W10.03 W132.07 PD.06 PF.01 auth-callout, auth-ledger, auth-server and auth-edge: one service, four credentials", async () => {
    const scope = { ...freshHolder(OWNER, "auth"), space: "lab" };
    const callout = await daemonCredential(space, "auth-callout", "auth", scope);
    await expectHeld(callout, only(authCallout(who(callout, "lab"))));
    const ledgerOwn = await daemonCredential(space, "auth-ledger", "store", scope);
    await expectHeld(ledgerOwn, only(authLedger(who(ledgerOwn, "lab"))));
    const monitor = await daemonCredential(space, "inbox-monitor", "store", scope);
    await expectHeld(monitor, only(inboxMonitor(who(monitor, "lab"))));
    const served = { ...scope, instanceId: scope.holder.uid, epoch: EPOCH };
    const server = await daemonCredential(space, "auth-server", "front", served);
    await expectHeld(server, only(authServer(who(server, "lab"))));
    const edge = await daemonCredential(space, "auth-edge", "front", scope);
    await expectHeld(edge, only(authEdge(who(edge, "lab"))));
  });

  test.each(["ledger", "records"] as const)(
    "W9.14 PD.13 PF.01 ledger-scanner of %s: one literal consumer of one stream",
    async (scans) => {
      const scope = { ...freshHolder(OWNER, "auth_ledger"), space: "lab", scans };
      const credential = await daemonCredential(space, "ledger-scanner", "store", scope);
      await expectHeld(credential, only(ledgerScanner(who(credential, "lab"), scans)));
    },
  );

  test("W9.14 PF.01 deprovisioner", async () => {
    const { owner, actor, uid } = target;
    const scope = { ...freshHolder(OWNER, "cleaner"), space: "lab", target: { principal: { owner, actor }, uid } };
    const credential = await daemonCredential(space, "deprovisioner", "store", scope);
    await expectHeld(credential, only(deprovisioner(who(credential, "lab"), target)));
  });

  test("W9.14 PF.01 registrar", async () => {
    const scope = { ...freshHolder(OWNER, "provisioner"), space: "lab" };
    const credential = await daemonCredential(space, "registrar", "front", scope);
    await expectHeld(credential, only(registrar(who(credential, "lab"))));
  });

  test("W9.14 PF.01 daemon-entrant", async () => {
    const scope = { ...freshHolder(OWNER, "delivery"), space: "lab" };
    const credential = await daemonCredential(space, "daemon-entrant", "front", scope);
    await expectHeld(credential, only(daemonEntrant(who(credential, "lab"))));
  });

  test("W9.14 PF.01 credential-requester", async () => {
    const scope = { ...freshHolder(OWNER, "manager"), space: "lab" };
    const credential = await daemonCredential(space, "credential-requester", "front", scope);
    await expectHeld(credential, only(daemonEntrant(who(credential, "lab"), "daemon-credential")));
  });

  test("W136R.08 environment-bootstrap", async () => {
    const scope = { ...freshHolder(OWNER, "manager_bootstrap"), space: "lab" };
    const credential = await daemonCredential(space, "environment-bootstrap", "front", scope);
    await expectHeld(credential, only(environmentBootstrap(who(credential, "lab"))));
  });

  test("W9.14 PF.01 history-purger", async () => {
    const scope = { ...freshHolder(OWNER, "provisioner"), space: "lab" };
    const credential = await daemonCredential(space, "history-purger", "store", scope);
    await expectHeld(credential, only(historyPurger(who(credential, "lab"))));
  });

  test.for(["front", "store"] as const)("W9.14 PF.01 PD.10 canonicalizer in %s", async (account) => {
    const scope = { ...freshHolder(`u_${"d".repeat(26)}`, "provisioner"), space: "lab", epoch: EPOCH };
    const credential = await daemonCredential(space, "canonicalizer", account, {
      ...scope,
      instanceId: scope.holder.uid,
    });
    await expectHeld(
      credential,
      only(canonicalizer(who(credential, "lab")).filter((found) => found.account === account)),
    );
  });

  test("W9.14 PF.01 PD.10 state-writer", async () => {
    const scope = { ...freshHolder(OWNER, "provisioner"), space: "lab" };
    const credential = await daemonCredential(space, "state-writer", "store", scope);
    await expectHeld(credential, only(stateWriter(who(credential, "lab"))));
  });

  test("W9.14 PF.01 store-cleaner", async () => {
    const scope = { ...freshHolder(OWNER, "provisioner"), space: "lab" };
    const credential = await daemonCredential(space, "store-cleaner", "store", scope);
    await expectHeld(credential, only(storeCleaner(who(credential, "lab"))));
  });

  test("W9.14 PF.01 store-upgrader", async () => {
    const scope = { ...freshHolder(OWNER, "ledger"), space: "lab" };
    const credential = await daemonCredential(space, "store-upgrader", "store", scope);
    await expectHeld(credential, only(storeUpgrader(who(credential, "lab"))));
  });

  test("W9.14 PF.01 stream-mover", async () => {
    const scope = { ...freshHolder(OWNER, "trust"), space: "lab" };
    const credential = await daemonCredential(space, "stream-mover", "store", scope);
    await expectHeld(credential, only(streamMover(who(credential, "lab"))));
  });

  test("W9.14 PF.01 delivery-watcher", async () => {
    const scope = { ...freshHolder(OWNER, "trust"), space: "lab", inboxes: ["_INBOX_watched"] };
    for (const account of ["front", "store"] as const) {
      const credential = await daemonCredential(space, "delivery-watcher", account, scope);
      const expected = deliveryWatcher(who(credential, "lab")).find((one) => one.account === account);
      await expectHeld(credential, expected ?? only([]));
    }
  });

  test("W9.14 PF.01 request-holder", async () => {
    const operator = freshHolder(OWNER, "operator").holder;
    const scope = { ...freshHolder(OWNER, "launcher"), space: "lab", operator };
    const credential = await daemonCredential(space, "request-holder", "front", scope);
    const expected = requestHolder(who(credential, "lab"), { ...operator.principal, uid: operator.uid });
    await expectHeld(credential, only(expected));
  });

  test("W9.14 PF.01 stream-creator", async () => {
    const scope = { ...freshHolder(OWNER, "trust"), space: "lab" };
    const credential = await daemonCredential(space, "stream-creator", "store", scope);
    await expectHeld(credential, only(streamCreator(who(credential, "lab"))));
  });

  test("W9.14 PF.01 backup-reader", async () => {
    const scope = { ...freshHolder(OWNER, "backup"), space: "lab" };
    const credential = await daemonCredential(space, "backup-reader", "store", scope);
    await expectHeld(credential, only(backupReader(who(credential, "lab"))));
  });

  test("W9.14 PF.01 space-restorer", async () => {
    const scope = { ...freshHolder(OWNER, "restore"), space: "lab" };
    const credential = await daemonCredential(space, "space-restorer", "store", scope);
    await expectHeld(credential, only(spaceRestorer(who(credential, "lab"))));
  });

  test("W9.14 PF.01 system-administrator", async () => {
    const scope = { ...freshHolder(OWNER, "trust"), space: "broker" };
    const credential = await daemonCredential(space, "system-administrator", "system", scope);
    await expectHeld(credential, only(systemAdministrator(who(credential, "broker"))));
  });
});

function only(list: readonly Expected[]): Expected {
  const [one, ...more] = list;
  if (one === undefined || more.length > 0) throw new Error("one account was expected");
  return one;
}
