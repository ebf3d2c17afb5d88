/** Signs actors in and revokes them. Every machine then tries to get a revoked actor back in. */
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectNats } from "@nats-io/transport-node";
import { repeatDuringFailover } from "../../../../cli/identity/actors/calls.ts";
import { exchangeOnce } from "../../../../shared/local/sign-in/sign-in.ts";
import { eachPage } from "../../../../shared/core/async/each-page.ts";
import { trackAuthenticator } from "../../../../shared/core/broker/connection/authenticator.ts";
import { connId } from "../../../../shared/core/contract/principals.ts";
import type { ExchangedBearer } from "../../../../shared/identity/client/exchange.ts";
import { ActorListAnswer, ActorRevokeAnswer } from "../../../../shared/identity/contract/shapes.ts";
import { type Session, connect } from "../../../../shared/sdk/index.ts";
import type { EventOf } from "../history.ts";
import { SPACE, brokerUrl } from "../topology.ts";
import type { Application } from "./application.ts";
import { GUEST_CHANNEL, log, login, machine, record, root, state, visitorOn } from "./context.ts";
import type { Work } from "./work.ts";

/** An actor with a token from before its revocation. */
type Guest = { readonly actor: string; readonly token: ExchangedBearer };

/** All machines append their revoked guests to this file. */
const REVOKED_FILE = join(root, "revoked.jsonl");
export const PROBE_INTERVAL_MS = 2000;
/** The deadline that `cotal actor revoke` uses. */
const REVOKE_DEADLINE_MS = 45_000;
/** Connected guests that wait for their revocation, so that revocations can go on while no actor can be created. */
const SPARE_GUESTS = 5;
export const CLEAN_UP_INTERVAL_MS = 30_000;

/** The actors that this process is creating, keeps connected or is revoking. */
const inUse = new Set<string>();
let isCleaningUp = false;

const exchange = (actor: string): Promise<ExchangedBearer> => exchangeOnce({ state, space: SPACE }, actor);
const signIn = (actor: string): Promise<Session> => connect({ ...login(actor), presence: false });

export function identityWork({ session: own, operator }: Application): Work[] {
  const { owner } = own.me.principal;
  const guests: (Guest & { readonly session: Session })[] = [];

  let creating = 0;

  const addGuest = async (actor: string): Promise<undefined> => {
    await operator.call("auth", "actor-grant", { owner, actor, allowPublish: [GUEST_CHANNEL] });
    const session = await signIn(actor);

    const token = await exchange(actor).catch(async (error: unknown) => {
      await session.close();
      throw error;
    });
    guests.push({ actor, token, session });
    // These show that each attempt works until the revocation.
    void tryToSignIn({ actor, token });
    void tryToPost(actor, session);
    return undefined;
  };

  const createGuest: Work["perform"] = async (id) => {
    const actor = id.replaceAll("-", "_");
    inUse.add(actor);
    creating += 1;
    try {
      return await addGuest(actor);
    } catch (error) {
      inUse.delete(actor);
      throw error;
    } finally {
      creating -= 1;
    }
  };

  const revokeGuest: Work["perform"] = async () => {
    const guest = guests.shift();
    if (guest === undefined) throw new Error("there is no guest to revoke");
    const { actor, token, session } = guest;
    try {
      const reply = await repeatDuringFailover(() =>
        operator.call("auth", "actor-revoke", { owner, actor }, { deadlineMs: REVOKE_DEADLINE_MS }),
      );
      const { connections, remains } = ActorRevokeAnswer.parse(reply.data);
      if (remains !== undefined) log(`revocation of ${actor}`, reply.data);
      record({ type: "revoked", actor, isConfirmed: remains === undefined || connections?.state === "none" });
    } catch (error) {
      await session.close();
      throw error;
    } finally {
      inUse.delete(actor);
    }
    appendFileSync(REVOKED_FILE, `${JSON.stringify({ actor, token })}\n`);
    void postUntilClosed(actor, session);
    return undefined;
  };

  const visit: Work["perform"] = async () => {
    const session = await signIn(visitorOn(machine));
    await session.close();
    return undefined;
  };

  return [
    { kind: "sign-in", perform: visit },
    { kind: "new-actor", perform: createGuest },
    { kind: "revoke", canBegin: () => guests.length > 0, perform: revokeGuest },
    { kind: "new-actor", canBegin: () => guests.length + creating < SPARE_GUESTS, perform: createGuest },
  ];
}

/**
 * Revokes, one at a time, this machine's guests whose creation or revocation failed, or whose client was killed.
 * Otherwise each fault would leave inboxes behind, and the load on the brokers would grow throughout a long trial.
 */
export async function revokeAbandonedGuests({ session, operator }: Application): Promise<void> {
  if (isCleaningUp) return;
  isCleaningUp = true;
  const { owner } = session.me.principal;
  const readPage = async (at: object) =>
    ActorListAnswer.parse((await operator.call("auth", "actor-list", { owner, onlyActive: true, ...at })).data);
  try {
    for await (const { actors } of eachPage(readPage)) {
      const abandoned = actors.filter(({ actor }) => actor.startsWith(`new_actor_${machine}_`) && !inUse.has(actor));
      for (const { actor } of abandoned)
        await operator.call("auth", "actor-revoke", { owner, actor }, { deadlineMs: REVOKE_DEADLINE_MS });
    }
  } catch (error) {
    log("revoking abandoned guests", error);
  } finally {
    isCleaningUp = false;
  }
}

export function revokedGuests(): Guest[] {
  const lines = readFileSync(REVOKED_FILE, { encoding: "utf8", flag: "a+" }).split("\n");
  return lines.slice(0, -1).map((line) => JSON.parse(line) as Guest);
}

/** Uses this machine's own auth service and broker, which may have missed the revocation. */
export async function tryToSignIn({ actor, token }: Guest): Promise<void> {
  await Promise.all([
    attempt(actor, "exchange", () => exchange(actor)),
    attempt(actor, "token", () => connectWith(token)),
  ]);
}

async function connectWith({ bearer, sentinel, lifecycleUid }: ExchangedBearer): Promise<void> {
  const connection = await connectNats({
    servers: brokerUrl(machine),
    name: connId(lifecycleUid, machine.repeat(26)),
    authenticator: trackAuthenticator({ jwt: () => sentinel, token: () => bearer }, "guest").authenticate,
    reconnect: false,
    ignoreClusterUpdates: true,
    timeout: 5000,
  });
  await connection.close();
}

function tryToPost(actor: string, session: Session): Promise<void> {
  return attempt(actor, "session", () => session.send(GUEST_CHANNEL, "hello"));
}

async function postUntilClosed(actor: string, session: Session): Promise<void> {
  const closed = session.closed.then(() => true);
  do await tryToPost(actor, session);
  while (!(await Promise.race([closed, sleep(PROBE_INTERVAL_MS, false)])));
}

async function attempt(actor: string, via: EventOf<"access">["via"], enter: () => Promise<unknown>): Promise<void> {
  const begunAt = Date.now();
  const [{ status }] = await Promise.allSettled([enter()]);
  record({ type: "access", actor, via, begunAt, isAllowed: status === "fulfilled" });
}
