/**
 * Baseline for the `callout` benchmark: a callout and token exchange without authorisation checks.
 *
 * The callout uses Cotal's native signing and cached encryption key. It issues precomputed agent permissions, so the
 * broker's cost per connection is the same on both sides. The exchange verifies the ID token and signs a bearer token
 * on a plain Node HTTP server.
 */
import { createServer } from "node:http";
import { createRemoteJWKSet, jwtVerify } from "jose";
import { readAuthKeys } from "../../../services/auth/keys.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { NO_COMMANDS } from "../../../shared/profiles/client-profiles.ts";
import { Account } from "../../../shared/core/contract/permission-row.ts";
import { rootCredentialId } from "../../../shared/identity/server/credentials/root.ts";
import { encodeToken, principal } from "../../../shared/core/contract/principals.ts";
import { DEFAULT_LIMITS } from "../../../shared/core/contract/space-settings.ts";
import { bearerAudience } from "../../../shared/identity/keys/auth-folder.ts";
import { MAX_BEARER_SECONDS, signBearer } from "../../../shared/identity/keys/bearer.ts";
import { allowResponse } from "../../../services/auth/edge/callout-messages.ts";
import { mintUser } from "../../../shared/profiles/jwt.ts";
import { type SigningKey, newKey } from "../../../shared/core/keys/keys.ts";
import { ownerToken } from "../../../shared/identity/keys/owner.ts";
import { sentinelUser } from "../../../shared/identity/keys/sentinel.ts";
import {
  type Answer,
  bareUserJwt,
  connectResponder,
  nowSeconds,
  startResponder,
} from "../../support/broker/callout-responder.ts";
import { answerParent } from "../support/child.ts";

export type BareSetup = {
  readonly url: string;
  /** The auth service's directories. */
  readonly keys: string;
  readonly space: string;
  readonly issuer: string;
  readonly audience: string;
  readonly jwks: string;
};

export type BareUp = {
  readonly sentinel: string;
  /** The exchange's address. */
  readonly exchange: string;
};

answerParent(async (setup: BareSetup): Promise<BareUp> => {
  const keys = readAuthKeys(setup.keys, setup.space);
  const by = { account: keys.file.auth, signer: keys.authSigner, curves: keys.curves };
  const front = { account: keys.file.front, signer: keys.frontSigner };
  // The broker allows a login two seconds, which a new process can miss on a busy machine.
  const nc = await retry({ retryIf: () => true, attempts: 5 }, () => connectResponder(setup.url, keys.calloutUser, by));
  const grants = await agentGrants(front, setup.space);
  const answer: Answer = (request) =>
    allowResponse(request, by, bareUserJwt(request.userKey, front, grants), nowSeconds());
  await startResponder(nc, { by, answer, forgetful: true });
  return {
    sentinel: sentinelUser({ ...by, userKey: newKey("user").publicKey, nowSeconds: nowSeconds() }),
    exchange: await startExchange(setup, keys),
  };
});

const UID = encodeToken(Buffer.alloc(17), 26);
/** Default permissions of an actor created by sign-in. */
const ALL = [">"];

async function agentGrants(front: { readonly account: string; readonly signer: SigningKey }, space: string) {
  const { permissions } = await mintUser({
    profile: "agent",
    scope: {
      space,
      holder: { principal: principal(ownerToken(Buffer.alloc(32), "bare", "bare"), "agent_0"), uid: UID },
      inboxNonce: UID,
      allowSubscribe: ALL,
      allowPublish: ALL,
      ...NO_COMMANDS,
    },
    account: Account.Front,
    accountKey: front.account,
    signer: front.signer,
    userKey: newKey("user").publicKey,
    expires: nowSeconds() + MAX_BEARER_SECONDS,
    limits: DEFAULT_LIMITS.agent,
  });
  return permissions;
}

async function startExchange(setup: BareSetup, keys: ReturnType<typeof readAuthKeys>): Promise<string> {
  const { issuer, audience, space } = setup;
  const known = createRemoteJWKSet(new URL(setup.jwks));
  const bearerOf = async (text: string): Promise<string> => {
    const asked = JSON.parse(text) as { readonly idToken: string; readonly actor: string };
    const { payload } = await jwtVerify(asked.idToken, known, { issuer, audience, algorithms: ["RS256"] });
    const { actor } = asked;
    const owner = ownerToken(keys.ownerSecret, issuer, payload.sub ?? "");
    const act = { owner, actor, lifecycleUid: UID, credentialId: rootCredentialId(UID, 1), name: actor };
    const iat = nowSeconds();
    const life = { iat, exp: iat + MAX_BEARER_SECONDS };
    const claims = { iss: keys.file.issuer, aud: bearerAudience(space), ...life, jti: "j".repeat(22), act };
    return signBearer(claims, keys.bearer);
  };
  const server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.once("end", () => {
      const answer = (status: number, body: object): void =>
        void response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
      bearerOf(Buffer.concat(chunks).toString()).then(
        (bearer) => answer(200, { bearer }),
        (thrown: unknown) => answer(500, { error: String(thrown) }),
      );
    });
  });
  await new Promise<void>((up) => void server.listen(0, "127.0.0.1", up));
  const address = server.address();
  return `http://127.0.0.1:${typeof address === "object" && address !== null ? address.port : 0}`;
}
