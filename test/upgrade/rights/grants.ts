/** Has a release store grants, and lists what a version lets their actors, runs and agents do on the broker. */
import { decodeJwt } from "jose";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { newAgentSecret } from "../../../shared/daemon/managed-identities.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { OWNER, SIGN_IN, STRANGER } from "../../support/identity/authority-dependencies.ts";
import type { MemoryLedger } from "../../support/identity/memory-ledger.ts";
import type { LoadedVersion } from "./version.ts";

const [FLEET, NOTES] = ["com.example.fleet", "com.example.notes"];
const ACTOR = { owner: OWNER, actor: "holder" };
const CHANNELS = { allowSubscribe: ["team.>"], allowPublish: ["team.news"] };
const inboxNonce = "n".repeat(26);
const COMMANDS = {
  [FLEET]: [
    { command: "audit", capability: "audit" },
    { command: "list" },
    { command: "stop", modes: ["self", "owner", "any", "child", "ledger", "handle", "exact"] },
  ],
  [NOTES]: [{ command: "erase" }, { command: "write" }],
};
/** Those that a user can be given. */
const PROFILES = ["observer", "admin", "channel-writer", "channel-purger", "purger", "deployer", "probe"];

export type Grant = { readonly capabilities: string[]; readonly role?: string; readonly isAllowed?: boolean };

/** One grant for each thing that the release can give, and one with all of them. */
export function grantsOf(release: LoadedVersion): Record<string, Grant> {
  const capabilities = [...release.CAPABILITY_WORDS, FLEET, `${FLEET}:audit`, `${FLEET}@all`];
  // Runs, agents and services came with the same release.
  const hasServices = release.admitRun !== undefined;
  return {
    nothing: { capabilities: [] },
    role: { capabilities: [], role: "review" },
    ...Object.fromEntries(capabilities.map((name) => [name, { capabilities: [name] }])),
    ...(hasServices && { "service-allow": { capabilities: ["run", "spawn"], isAllowed: true } }),
    everything: { capabilities },
  };
}

/** With `isUpgraded`, the service's grant is as the provisioner leaves one from before 0.6.0. */
export async function storeGrant(release: LoadedVersion, { isAllowed, ...grant }: Grant) {
  const ledger = release.memoryLedger();
  const registration = { opId: "op", instanceId: "i".repeat(26), specDigest: `sha256:${"0".repeat(64)}` };
  for (const [endpoint, commands] of Object.entries(COMMANDS)) {
    const head = { v: 1, endpoint, bindings: [], clusters: [], commands, registration };
    ledger.put("records", recordKey("govern", { endpoint }), head);
  }
  const { authority } = release.open(ledger);
  await authority.grant({ ...ACTOR, ...CHANNELS, ...grant, name: "holder", kind: "interactive" });
  const { uid } = await authority.enrol(ACTOR, SIGN_IN);
  if (isAllowed) {
    const policy = { grantee: { ...ACTOR, uid }, grants: [{ endpoint: NOTES, command: "write", owner: STRANGER }] };
    ledger.put("records", recordKey("servicepolicy", { uid }), policy);
  }
  return ledger;
}

/** Removes what differs between two holders of the same right. */
const generalise = (right: string, { principal: { actor }, uid }): string =>
  right.replaceAll(OWNER, "OWNER").replaceAll(actor, "ACTOR").replaceAll(uid, "UID").replace("cotal.main.", "");

function profileRights(version: LoadedVersion, profile: string, holder, grant = {}): string[] {
  const rows = version.profileRows(profile, { ...grant, space: "main", holder, inboxNonce });
  return rows.map(({ op, subject }) => generalise(`${op} ${subject}`, holder));
}

async function signIn(version: LoadedVersion, ledger: MemoryLedger, principal, proof) {
  const { authority } = version.open(ledger);
  const { uid, credentialId } = await authority.enrol(principal, proof);
  const checked = await authority.check({ ...principal, lifecycleUid: uid, credentialId });
  if (!checked.ok) throw new Error(checked.reason);
  const { actor, allowed = checked.opened, serviceCommands = [] } = checked;
  const grant = { ...actor, ...allowed, commands: [...allowed.commands, ...serviceCommands] };
  const rights = profileRights(version, "agent", { principal, uid }, grant);
  // Daemons check some capabilities themselves.
  return { uid, rights: [...rights, ...actor.capabilities.map((name) => `has ${name}`)] };
}

async function runRights(version: LoadedVersion, ledger: MemoryLedger): Promise<string[]> {
  const { deps } = version.open(ledger);
  const { ceiling } = await version.admitRun(deps, { runId: "run-1", starter: ACTOR });
  const login = { runId: "run-1", userKey: newKey("user").publicKey, inboxNonce };
  const { jwt, uid, ...principal } = await version.logInRun(deps, login);
  const { nats } = decodeJwt(jwt);
  const rights = ["pub", "sub"].flatMap((op) => nats[op].allow.map((subject) => `${op} ${subject}`));
  return [
    ...rights.map((right) => generalise(right, { principal, uid })),
    ...ceiling.capabilities.map((name) => `has ${name}`),
  ];
}

async function agentRights(version: LoadedVersion, ledger: MemoryLedger, uid: string, actor: string, persona: object) {
  const { secret, secretDigest } = newAgentSecret();
  const args = { ...CHANNELS, capabilities: [], ...persona, spawner: { ...ACTOR, uid }, actor, secretDigest };
  await version.enrolAgent(version.open(ledger).deps, args, (_owner, grant) => grant());
  return (await signIn(version, ledger, { owner: OWNER, actor }, { by: "agent", secret })).rights;
}

const noneIfDenied = (error) => (error.code === "permission-denied" ? [] : Promise.reject(error));

/** Returns the rights by who has them. Agents ask for each thing that `release` knows, and get none if refused. */
export async function rightsOfGrant(version: LoadedVersion, release: LoadedVersion, stored: MemoryLedger) {
  const ledger = version.copyLedger(stored);
  const { uid, rights } = await signIn(version, ledger, ACTOR, SIGN_IN);
  const byHolder: Record<string, string[]> = { actor: rights };
  if (release.admitRun === undefined) return byHolder;
  byHolder["run"] = await runRights(version, ledger).catch(noneIfDenied);
  const personas = Object.entries({
    nothing: {},
    role: { role: "review" },
    channels: { allowSubscribe: [">"] },
    ...Object.fromEntries([...release.CAPABILITY_WORDS, FLEET, NOTES].map((name) => [name, { capabilities: [name] }])),
  });
  for (const [index, [name, persona]] of personas.entries())
    byHolder[`agent with ${name}`] = await agentRights(version, ledger, uid, `spawned${index}`, persona).catch(
      noneIfDenied,
    );
  return byHolder;
}

export function rightsOfProfiles(version: LoadedVersion, release: LoadedVersion): Record<string, string[]> {
  const holder = { principal: ACTOR, uid: "u".repeat(26) };
  return Object.fromEntries(
    PROFILES.filter(release.isBuilt).map((name) => [name, profileRights(version, name, holder)]),
  );
}
