/**
 * A real credential and its permission rows for every implemented profile. Daemons and views belong to the space `lab`,
 * and provisioner-minted clients to `main`.
 */
import { type BuiltProfile, PROFILES, type ScopeOf, profileRows } from "../../../shared/profiles/matrix.ts";
import type { Account, Row } from "../../../shared/core/contract/permission-row.ts";
import type { Credential } from "../../../shared/identity/keys/creds.ts";
import type { Person } from "../expected/kit.ts";
import { ECHO } from "../../support/identity/heads.ts";
import { daemonCredential, freshHolder, personOf } from "../../support/identity/holders.ts";
import type { TestSpace } from "../../support/spaces/space.ts";

export const SPACE = "main";
export const LAB = "lab";
export const EPOCH = 7;
/** The claims used by the views in this file. */
export const MANAGER = "m".repeat(26);
export const SESSION = "s".repeat(26);
export const HEX = "ab".repeat(32);
export const ACCOUNT = `A${"F".repeat(55)}`;
const AGENT = {
  subscribe: ["general", "team.>", "ops.*", "a.*.b"],
  publish: ["general", "team.>", "ops.*"],
  role: "reviewer",
};
/** Endpoint capabilities and the commands that they resolve to. */
const CAPABILITIES = [`${ECHO}@all`, "serve"];
const OPENED = {
  commands: [
    { endpoint: ECHO, command: "say", scatter: true },
    { endpoint: ECHO, command: "stop", modes: ["self", "owner", "any"], scatter: true },
  ],
  serves: true,
} as const;

/** One credential with the rows that it was minted from. */
export type ProfileCredential = {
  readonly credential: Credential;
  readonly account: Account;
  readonly rows: readonly Row[];
  readonly me: Person;
  readonly space: string;
};

const of = (credential: Credential, account: Account, at: string, rows: readonly Row[]): ProfileCredential => ({
  credential,
  account,
  rows: rows.filter((row) => row.account === account),
  me: personOf(credential),
  space: at,
});

let drawn = 0;
/** A principal has only one active lifecycle, so each credential gets its own actor. */
const actor = (lead: string): string => `${lead}${(drawn += 1)}`;

/** Mints a profile's credential for each account. Requires the space `LAB` and the head of `ECHO`. */
export async function mintProfileCredentials(space: TestSpace, profile: BuiltProfile): Promise<ProfileCredential[]> {
  const OWNER = `u_${"d".repeat(26)}`;
  const lab = { ...freshHolder(OWNER, "daemon"), space: LAB };
  const daemon = async <Name extends BuiltProfile>(name: Name, scope: ScopeOf<Name>): Promise<ProfileCredential[]> =>
    Promise.all(
      PROFILES[name].accounts.map(async (account) =>
        of(await daemonCredential(space, name, account, scope), account, scope.space, profileRows(name, scope)),
      ),
    );
  switch (profile) {
    case "agent": {
      const credential = await space.mint({ actor: actor("alice"), ...AGENT, capabilities: CAPABILITIES });
      const { subscribe: allowSubscribe, publish: allowPublish, role } = AGENT;
      const scope = { ...scopeOf(credential), allowSubscribe, allowPublish, role, ...OPENED };
      return [of(credential, "front", SPACE, profileRows("agent", scope))];
    }
    case "service": {
      const served = { endpoint: ECHO, commands: ["say", "stop"], epoch: EPOCH };
      return daemon(profile, { ...lab, ...served, instanceId: lab.holder.uid });
    }
    case "remote-manager":
    case "control-manager":
      return daemon(profile, { ...lab, instanceId: lab.holder.uid, epoch: EPOCH });
    case "operator": {
      const credential = space.operator(SPACE);
      return [of(credential, "front", SPACE, profileRows("operator", scopeOf(credential)))];
    }
    // Only the callout mints views, so sign the same rows directly with the space's key.
    case "channel-purger":
    case "purger":
    case "deployer":
    case "dm-reader":
    case "manager-service":
    case "environment-bootstrap":
      return daemon(profile, lab);
    case "manager-caller":
      return daemon(profile, { ...lab, managerInstanceId: MANAGER, capabilities: ["spawn"] });
    case "handle-holder":
      return daemon(profile, {
        ...lab,
        commands: [{ endpoint: ECHO, command: "say", capability: ECHO, journal: false }],
      });
    case "exact-caller": {
      const target = { owner: `u_${"t".repeat(26)}`, actor: "worker", uid: "t".repeat(26) };
      return daemon(profile, { ...lab, permit: { endpoint: ECHO, command: "say", target } });
    }
    case "session-server":
    case "session-caller":
      return daemon(profile, { ...lab, session: { endpoint: "manager", sessionId: SESSION, epoch: EPOCH } });
    case "transfer-creator":
    case "transfer-reader":
      return daemon(profile, { ...lab, instanceId: MANAGER });
    case "transfer-writer":
      return daemon(profile, { ...lab, transferWriter: { instanceId: MANAGER, hex: HEX } });
    case "observer":
    case "admin":
    case "channel-writer":
    case "probe": {
      const credential = await space.mint({ actor: actor(profile.replace("-", "_")), profile });
      return [of(credential, "front", SPACE, profileRows(profile, scopeOf(credential)))];
    }
    case "provisioner":
      return daemon("provisioner", { ...lab, instanceId: lab.holder.uid, epoch: EPOCH });
    case "ledger":
      return daemon("ledger", lab);
    case "auth-callout":
    case "auth-edge":
    case "jetstream-responder":
    case "traffic-monitor":
    case "request-sender":
    case "auth-ledger":
    case "inbox-monitor":
    case "ledger-reader":
    case "history-purger":
    case "registrar":
    case "daemon-entrant":
    case "session-writer":
    case "state-writer":
    case "credential-requester":
    case "store-cleaner":
    case "store-upgrader":
    case "stream-creator":
    case "stream-mover":
    case "membership-rw":
    case "backup-reader":
    case "journal-writer":
    case "run-pruner":
    case "space-restorer":
      return daemon(profile, lab);
    case "delivery-watcher":
      return daemon(profile, { ...lab, inboxes: ["_INBOX_watched"] });
    case "request-holder":
      return daemon(profile, { ...lab, operator: freshHolder(OWNER, "operator").holder });
    case "run-journal":
      return daemon(profile, { ...lab, runId: "example" });
    case "serving-caller":
      return daemon(profile, { ...lab, endpoint: ECHO });
    case "ledger-scanner":
      return daemon(profile, { ...lab, scans: "records" });
    case "canonicalizer":
    case "provisioner-desk":
    case "auth-server":
    case "workflow":
    case "serving":
    case "a2a":
    case "delivery":
    case "delivery-reader":
    case "supervisor":
      return daemon(profile, { ...lab, instanceId: lab.holder.uid, epoch: EPOCH });
    case "connection-evictor":
      return daemon(profile, { ...lab, spaceAccounts: [ACCOUNT] });
    case "membership-observer":
      return daemon(profile, { ...lab, frontAccount: ACCOUNT });
    case "deprovisioner": {
      const {
        owner,
        actor: name,
        uid,
      } = personOf(await space.mint({ actor: actor("target"), space: LAB, subscribe: ["general"] }));
      return daemon("deprovisioner", { ...lab, target: { principal: { owner, actor: name }, uid } });
    }
    case "system-administrator":
      return daemon("system-administrator", { ...lab, space: "broker" });
  }
}

function scopeOf({ view }: Credential) {
  return { space: view.space, holder: { principal: view.principal, uid: view.uid }, inboxNonce: view.inboxNonce };
}

/** A subject that a row allows, with a token for each wildcard. */
export function fillWildcards(subject: string): string {
  const tokens = subject.split(".");
  return tokens.map((token) => (token === "*" ? "n".repeat(26) : token === ">" ? "1.1.1.0.0" : token)).join(".");
}

export const BUILT_PROFILES = (Object.keys(PROFILES) as (keyof typeof PROFILES)[]).filter(
  (name): name is BuiltProfile => PROFILES[name].state === "built",
);
