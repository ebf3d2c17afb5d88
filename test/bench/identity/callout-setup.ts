/**
 * Setup for the `callout` benchmark: one broker, one space served by the auth service and one by the baseline
 * responder, users of a real identity provider, and load generators. Each component is a separate process.
 */
import { type ChildProcess, fork } from "node:child_process";
import { join } from "node:path";
import { ExchangeAnswer, ExchangeHeader, ExchangePath } from "../../../shared/identity/contract/exchange.ts";
import { type AuthService, startAuthService } from "../../support/identity/auth-service.ts";
import { eventually } from "../../support/programs/cli.ts";
import { LAUNCHER_ENV } from "../../support/programs/retained-memory.ts";
import { startIdentityProvider } from "../../support/identity/identity-provider.ts";
import { startSpace } from "../../support/spaces/space.ts";
import type { BareSetup, BareUp } from "./callout-bare.ts";
import type { ListenerKind, Load, Seat, Taken } from "./callout-load.ts";
import { ask, endChild } from "../support/child.ts";
import { type SideName, pipelined } from "../live/jobs.ts";

const OURS = "main";
const BARE = "bare";
const CLIENT = "cotal";
const UNLIMITED = "1000000";
/** Concurrent exchanges during initial sign-in. */
const SIGN_INS = 16;

export type Crowd = {
  readonly people: number;
  /** Per user. */
  readonly actors: number;
};

/** What clients need to connect to one side. */
type Side = { readonly sentinel: string; readonly listeners: ListenerKind[] };

type Order = { readonly count: number; readonly inFlight: number };

export type CalloutSetup = {
  /** Auth service processes, in start order. */
  readonly services: readonly AuthService[];
  readonly connects: (side: SideName, order: Order & { readonly again?: number }) => Promise<Taken>;
  readonly exchanges: (side: SideName, order: Order) => Promise<Taken>;
  /** Gives the clients new bearer tokens, which last 15 minutes. */
  readonly renewBearers: () => Promise<void>;
  /** Adds a process to each side to share the load. */
  readonly addResponder: () => Promise<void>;
  readonly close: () => Promise<void>;
};

export async function openCalloutSetup(
  crowd: Crowd,
  env: Readonly<Record<string, string>> = {},
): Promise<CalloutSetup> {
  const undo: (() => Promise<unknown>)[] = [];
  const close = async (): Promise<void> => {
    for (const back of undo.splice(0).toReversed()) await back();
  };
  const child = (program: string): ChildProcess => {
    const started = fork(join(import.meta.dirname, program), { serialization: "advanced" });
    undo.push(() => endChild(started));
    return started;
  };
  try {
    const idp = await startIdentityProvider({ clients: [CLIENT], life: 3600 });
    undo.push(() => idp.stop());
    const space = await startSpace({ auth: "user", spaces: [OURS] });
    undo.push(() => space.stop());
    const proof = { issuer: idp.issuer, audience: CLIENT, jwks: `${idp.issuer}/jwks` };
    const services: AuthService[] = [];
    const sides: Record<SideName, Side> = {
      ours: { sentinel: "", listeners: [] },
      bare: { sentinel: "", listeners: [] },
    };
    const addOurs = async (): Promise<AuthService> => {
      const service = await startAuthService(space, {
        name: `auth-${services.length}`,
        env: { ...LAUNCHER_ENV, ...settings(proof), ...env },
      });
      undo.push(() => service.stop());
      services.push(service);
      const { url, capability } = service.exchangeFile();
      sides.ours.listeners.push({
        url: `${url}${ExchangePath.Exchange}`,
        headers: { [ExchangeHeader.AccessSecret]: capability },
      });
      return service;
    };
    const addBare = async (): Promise<void> => {
      const keys = join(space.state, "spaces", "{space}", "auth");
      const setup: BareSetup = { url: space.url, keys, space: BARE, ...proof };
      const { sentinel, exchange } = (await ask(child("callout-bare.ts"), "setup", setup)) as BareUp;
      sides.bare = { sentinel, listeners: [...sides.bare.listeners, { url: exchange, headers: {} }] };
    };
    const first = await addOurs();
    // Only the baseline responders serve this space, so accounts and keys are enough.
    await space.trust("space", "--space", BARE, "--server", space.url, "--auth", "user");
    await addBare();

    const tokens = new Map<string, string>();
    await pipelined(crowd.people, 4, async (n) => void tokens.set(`person_${n}`, await idp.signIn(`person_${n}`)));
    const bodies = [...tokens.values()].flatMap((idToken) =>
      Array.from({ length: crowd.actors }, (_, at) => ({ space: OURS, idToken, actor: `agent_${at}` })),
    );
    const load = child("callout-load.ts");
    const tell = (told: Load): Promise<unknown> => ask(load, told.kind, told);
    const renewBearers = async (): Promise<void> => {
      const answers = await signIn(first, bodies);
      const seats: Seat[] = answers.map(({ bearer, lifecycleUid: uid }) => ({ bearer, uid }));
      await tell({ kind: "seats", seats });
      sides.ours = { ...sides.ours, sentinel: answers[0]?.sentinel ?? "" };
    };
    await renewBearers();

    const texts = bodies.map((body) => JSON.stringify(body));
    const { port } = space.broker;
    return {
      services,
      connects: async (side, order) =>
        (await tell({ kind: "connects", port, sentinel: sides[side].sentinel, ...order })) as Taken,
      exchanges: async (side, order) =>
        (await tell({ kind: "exchanges", listeners: sides[side].listeners, bodies: texts, ...order })) as Taken,
      renewBearers,
      addResponder: async () => {
        await addOurs();
        await addBare();
      },
      close,
    };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

function settings(proof: Pick<BareSetup, "issuer" | "audience" | "jwks">): Readonly<Record<string, string>> {
  return {
    COTAL_SPACES: OURS,
    COTAL_AUTH_DEV_ISSUER: "false",
    COTAL_IDP_ISSUER: proof.issuer,
    COTAL_IDP_AUDIENCE: proof.audience,
    COTAL_IDP_JWKS: proof.jwks,
    // Rate limits must not affect the measurement.
    COTAL_AUTH_CONNECTS_PER_ACTOR: UNLIMITED,
    COTAL_AUTH_CONNECTS_PER_OWNER: UNLIMITED,
  };
}

/** Runs an exchange for each actor. The first one creates the actor. */
async function signIn(service: AuthService, bodies: readonly object[]): Promise<ExchangeAnswer[]> {
  const answers: ExchangeAnswer[] = [];
  const once = async (body: object): Promise<number> => {
    const answer = await service.post(ExchangePath.Exchange, body);
    if (answer.status === 200) answers.push(ExchangeAnswer.parse(answer.body));
    return answer.status;
  };
  // The service starts before it is the primary, which is needed to create actors.
  const [first, ...others] = bodies;
  if (first === undefined) return answers;
  await eventually(
    () => once(first),
    (status) => status === 200,
  );
  await pipelined(others.length, SIGN_INS, async (n) => {
    const status = await once(others[n - 1] ?? {});
    if (status !== 200) throw new Error(`an exchange was refused with ${status}:\n${service.log()}`);
  });
  return answers;
}
